"""`python -m sagaproof` is the command `sagaproof`."""

import sys

from sagaproof._cli.main import main

if __name__ == "__main__":
    sys.exit(main())
