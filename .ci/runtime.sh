#!/bin/sh
# Installs Splitbrain, uncompiled and without development tools: the first stage of the Makefile's environment.
#
#   .ci/runtime.sh PYTHON VENV
#
# `make demo` waits for this. pip uses one core, so steps run in pairs.
set -eu
python=$1 venv=$2

# The part of requirements.lock that Splitbrain needs in order to run. If a name is missing, pip fails and names it.
# Most of pip's time goes into reading the packages' index pages, which are about equally long in the two halves.
first="annotated-doc annotated-types bcrypt certifi cffi charset-normalizer coverage cryptography detect-secrets \
  docker idna inotify-simple invoke jinja2 markdown-it-py markupsafe mdurl msgspec paramiko"
second="h11 numpy psutil pycparser pydantic pydantic-core pyelftools pygments pynacl pyyaml requests rich setuptools \
  shellingham typer typing-extensions typing-inspection urllib3"

fail() {
  echo "$1" >&2
  exit 1
}

# locked NAMES: print the entries of requirements.lock for these packages
locked() {
  awk -F== -v names=" $1 " '/^[^ ]/ { wanted = index(names, " " $1 " ") } wanted' requirements.lock
}

is_recent() { "$@" -c 'import sys; sys.exit(sys.version_info < (3, 15))'; }

is_new=false
if [ -x "$venv/bin/python" ]; then
  is_recent "$venv/bin/python" || fail "splitbrain needs Python 3.15 or later, but $venv has an older one: make clean"
else
  is_recent $python || fail "splitbrain needs Python 3.15 or later: make PYTHON=python3.15"
  { $python -c 'import ensurepip' 2>/dev/null && $python -m venv --without-pip "$venv"; } \
    || fail "cannot create a virtual environment: install your system's python3-venv"
  is_new=true
fi

# Installing pip takes seconds, so that is left to the next stage if PYTHON has one. An existing environment may be of
# a newer Python than that pip can run on.
if $is_new && $python -m pip --help 2>/dev/null | grep -q -e '--python '; then
  installer="$python -m pip --python $venv/bin/python"
else
  installer="$venv/bin/python -m pip"
  $installer --version >/dev/null 2>&1 || "$venv/bin/python" -m ensurepip --default-pip >/dev/null
fi
pip() { $installer --quiet --disable-pip-version-check "$@"; }

scratch=$(mktemp -d)
trap 'wait; rm -rf "$scratch"' EXIT
locked "$first" >"$scratch/first.txt"
locked "$second" >"$scratch/second.txt"
if [ -e "$venv/bin/splitbrain" ]; then # an update, which downloads only what has changed
  pip install --no-compile --require-hashes -r "$scratch/first.txt" -r "$scratch/second.txt"
else # two pips may download at once, but not install
  pip download --no-deps --require-hashes -r "$scratch/first.txt" --dest "$scratch/first" &
  pip download --no-deps --require-hashes -r "$scratch/second.txt" --dest "$scratch/second"
  wait $!
  pip install --no-compile --no-deps "$scratch"/first/* "$scratch"/second/*
fi

"$venv/bin/python" -c 'import harness.demos.cluster' 2>/dev/null & # only to write bytecode
export SPLITBRAIN_PURE=1
pip install --no-compile --no-index --no-build-isolation -e .
