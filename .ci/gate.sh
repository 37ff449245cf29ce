#!/usr/bin/env bash
# One whole, brief gate: a harmless change to the protocol of `splitbrain init`, with a TypeVar, must pass.
#
#   .ci/gate.sh PYTHON      of an environment with Splitbrain
set -euo pipefail
splitbrain=$(realpath -s "$(dirname "$1")")/splitbrain
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
export XDG_CACHE_HOME=$scratch/cache
unset GITHUB_ACTIONS GITHUB_STEP_SUMMARY

git init --quiet --initial-branch=main "$scratch/project"
cd "$scratch/project"
"$splitbrain" init --protocol >/dev/null
protocol=splitbrain/protocol.py
sed -i 's/sync=False/sync=True/; s/^from typing import Any$/&, TypeVar\n\nT = TypeVar("T")/' $protocol
grep -q 'T = TypeVar' $protocol
git add --all
git -c user.name=test -c user.email=test@example.invalid -c commit.gpgsign=false commit --quiet --message=base
sed -i 's/self.writes += 1/self.writes = self.writes + 1/' $protocol
grep -q 'self.writes + 1' $protocol

gate() { "$splitbrain" gate --base main --system $protocol --seed 1 --minutes "$1"; }
# Code 2 means inconclusive, which may be for lack of time on a slow machine.
gate 0.4 || { [ $? = 2 ] && gate 3; }
