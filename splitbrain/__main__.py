"""The command ``splitbrain``. It starts even if modules of the user hide Splitbrain's packages."""

import sys

from splitbrain_loader.names import own_packages


def main() -> int:
    with own_packages():
        from harness import cli  # noqa: PLC0415

        return cli.main()


if __name__ == "__main__":
    sys.exit(main())
