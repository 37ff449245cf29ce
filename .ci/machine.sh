# What continuous integration does to a Debian machine before it tests: programs, a container engine, Python.
# For .ci/run and .ci/nightly, which source it. They run as root, without standard input, and end what they start.
#
# Nothing may be skipped there but tests marked `external`.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export DEBIAN_FRONTEND=noninteractive SPLITBRAIN_NO_SKIPS=1
unset PYTHONDONTWRITEBYTECODE

scratch=$(mktemp -d)
engine_pid=
finish() {
  code=$?
  [ -z "$engine_pid" ] || kill "$engine_pid" 2>/dev/null || true
  wait
  rm -rf "$scratch"
  exit "$code"
}
trap finish EXIT

step() { printf '\n== %s (%s s)\n' "$*" "$SECONDS"; }

# programs COMMAND=PACKAGE...: installs the packages whose commands are missing
programs() {
  local missing=()
  for pair in "$@"; do
    command -v "${pair%%=*}" >/dev/null || missing+=("${pair#*=}")
  done
  /usr/bin/python3 -c 'import ensurepip, venv' 2>/dev/null || missing+=(python3-venv)
  [ "${#missing[@]}" -gt 0 ] || return 0
  echo "installing ${missing[*]}"
  { apt-get update -qq && apt-get install -y -qq --no-install-recommends "${missing[@]}"; } >"$scratch/apt.log" 2>&1 \
    || { tail -30 "$scratch/apt.log"; exit 1; }
}

# a container engine that answers, with the base image on it
engine() {
  if ! docker info >/dev/null 2>&1; then
    dockerd >"$scratch/dockerd.log" 2>&1 </dev/null &
    engine_pid=$!
    for _ in $(seq 60); do
      docker info >/dev/null 2>&1 && break
      kill -0 "$engine_pid" 2>/dev/null || break
      sleep 1
    done
    docker info >/dev/null 2>&1 || { tail -30 "$scratch/dockerd.log"; exit 1; }
  fi
  docker image inspect splitbrain-base >/dev/null 2>&1 || compose/base-image.sh >"$scratch/image.log" 2>&1 \
    || { tail -30 "$scratch/image.log"; exit 1; }
}

# newer PACKAGE RELEASE PROGRAM: puts a program from a later release of Debian on the PATH, without installing it
newer() {
  local home=$scratch/$1
  .ci/newer.sh "$@" "$home" >"$home.log" 2>&1 || { tail -30 "$home.log"; exit 1; }
  PATH=$home/bin:$PATH
}

# Docker Compose 2 or later, as docker-compose on the PATH. Debian 12 has only version 1, so it comes from Debian 13.
compose() {
  [[ "$(docker-compose version --short 2>/dev/null || echo 1.)" == 1.* ]] || return 0
  newer docker-compose trixie /usr/libexec/docker/cli-plugins/docker-compose
}

# Sets `interpreter` to the Python that .python-version names. Its links are resolved, because tests run it as other
# users, who cannot reach those of a version manager in root's home.
find_python() {
  local name
  name=python$(<.python-version)
  interpreter=$("$name" -c 'import os, sys; print(os.path.realpath(sys.executable))') \
    || { echo "expected $name on the PATH"; exit 1; }
}
