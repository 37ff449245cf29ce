# Usage: debian_source.sh PACKAGE. Unpacks the upstream source of a Debian package into the current directory.
# Its package lists are temporary, so the machine's own configuration needs no `deb-src`.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/lists/partial" "$work/sources"
sed 's/^Types: deb$/Types: deb-src/' /etc/apt/sources.list.d/debian.sources >"$work/sources/debian.sources"
apt() {
  apt-get -qq -o APT::Sandbox::User=root -o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts="$work/sources" \
    -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work" "$@"
}
apt update
(cd "$work" && apt source --download-only "$1")
tar --extract --no-same-owner --skip-old-files --strip-components 1 --file "$work/$1"_*.orig.tar.gz
