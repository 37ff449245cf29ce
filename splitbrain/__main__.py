"""The commands ``splitbrain`` and ``splitbrain-mcp``. They start even if a user's modules hide our packages."""

import sys

from splitbrain_loader.names import own_packages


def main() -> int:
    with own_packages():
        from harness import cli  # noqa: PLC0415

        return cli.main()


def mcp() -> None:
    with own_packages():
        from fleet.mcp import main  # noqa: PLC0415

        main()


if __name__ == "__main__":
    sys.exit(main())
