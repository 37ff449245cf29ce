"""``python -m splitbrain_loader MODULE ARGUMENT...``: like ``python -m MODULE``, for a module of Splitbrain in a
process whose ``sys.path`` may begin with a user's project.
"""

import runpy
import sys

from splitbrain_loader.names import own_packages

if __name__ == "__main__":
    del sys.argv[0]
    with own_packages():
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
