#!/usr/bin/env bash
# Tests the Splitbrain that is installed for the `python` on the PATH, in an empty directory outside the checkout.
#
#   .ci/installed.sh compiled|pure
set -euo pipefail
kind=${1:?expected compiled or pure}
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
unset PYTHONPATH SPLITBRAIN_PURE

# A failed compilation does not fail the build, so only this notices it.
python - "$kind" <<'PYTHON'
import sys

from checkers import kernels
from harness import compiled

kind = sys.argv[1]
assert "site-packages" in kernels.__file__, f"not an installed copy: {kernels.__file__}"
assert kernels.COMPILED == (kind == "compiled"), f"the checkers are not {kind}"
assert bool(compiled.extensions()) == (kind == "compiled"), f"the simulator is not {kind}"
PYTHON

splitbrain run protocols --env sim --group raft
test -s store/latest/report.html
splitbrain vm name # reads the kernel's files

splitbrain init --protocol
code=0
splitbrain hunt --system splitbrain/protocol.py --seed 1 --first --jobs 1 || code=$?
[ "$code" = 1 ] || { echo "the hunt exited with $code; expected 1 for the example's bug" >&2; exit 1; }
test -s store/latest/report.html
