# Installs dqlite from Debian 12, builds the node, and hunts. Its arguments go to `splitbrain hunt`.
set -e
cd "$(dirname "$0")"
apt-get install -qq -o DPkg::Lock::Timeout=300 --no-install-recommends gcc libc6-dev libsqlite3-dev libuv1-dev \
  golang-go golang-github-canonical-go-dqlite-dev >/dev/null
export CGO_LDFLAGS_ALLOW=-Wl,-z,now # go-dqlite links with this flag.
GO111MODULE=off GOPATH=/usr/share/gocode go build -tags libsqlite3 -o bin/sqlnode node.go
exec splitbrain hunt --system client.py "$@"
