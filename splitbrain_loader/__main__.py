"""Like ``python -m MODULE ARGUMENT...``, for Splitbrain's modules when a user's project leads ``sys.path``."""

import runpy
import sys

from splitbrain_loader.names import own_packages

if __name__ == "__main__":
    del sys.argv[0]
    with own_packages():
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
