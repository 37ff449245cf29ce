# Copies github.com/hashicorp/raft 1.1.2 (MPL-2.0) from Debian 12, and installs what its build needs.
apt-get install -qq -o DPkg::Lock::Timeout=300 --no-install-recommends golang-go golang-github-hashicorp-raft-dev \
  golang-github-hashicorp-raft-boltdb-dev >/dev/null
mkdir -p src/github.com/hashicorp
cp -R /usr/share/gocode/src/github.com/hashicorp/raft src/github.com/hashicorp
