# Installs etcd (Apache-2.0) from Debian. This project has only the script that starts it.
apt-get install -qq -o DPkg::Lock::Timeout=300 --no-install-recommends etcd-server >/dev/null
