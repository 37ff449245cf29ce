# Installs dqlite from Debian 12, and builds the node of client.py.
# libraft is built again from Debian's source, because Debian turns off the assertions that Jepsen's tests had.
set -e
cd "$(dirname "$0")"
apt-get install -qq -o DPkg::Lock::Timeout=300 --no-install-recommends gcc libc6-dev libsqlite3-dev libuv1-dev \
  golang-go golang-github-canonical-go-dqlite-dev make autoconf automake libtool pkg-config liblz4-dev >/dev/null
raft=$PWD/build/raft
if [ ! -e "$raft/.libs/libraft.so" ]; then
  mkdir -p "$raft"
  (
    cd "$raft"
    sh -e ../../../debian_source.sh raft
    autoreconf --install
    ./configure --enable-debug --disable-static --disable-fixture
    make -j"$(nproc)"
  ) >/dev/null
fi
export CGO_LDFLAGS_ALLOW=-Wl,-z,now # go-dqlite links with this flag.
export CGO_LDFLAGS="-Wl,--disable-new-dtags,-rpath,$raft/.libs"
GO111MODULE=off GOPATH=/usr/share/gocode go build -tags libsqlite3 -o bin/sqlnode node.go
