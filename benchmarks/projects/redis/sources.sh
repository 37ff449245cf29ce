# Unpacks Redis 7.0.15 (BSD-3-Clause) from Debian 12, and installs what its build needs.
apt-get install -qq -o DPkg::Lock::Timeout=300 --no-install-recommends ccache gcc make >/dev/null
sh -eu "$PROJECTS/debian_source.sh" redis
