"""`python -m sagaproof` is the command `sagaproof`."""

from sagaproof._cli.main import main

if __name__ == "__main__":
    main()
