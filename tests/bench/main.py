"""What `./dev bench` runs: puts the repository's root on the path and hands over to the command."""

import sys
from pathlib import Path

if __name__ == "__main__":
    sys.path[0] = str(Path(__file__).resolve().parents[2])  # this folder would shadow top-level modules

    from tests.bench.command import main

    sys.exit(main(sys.argv[1:]))
