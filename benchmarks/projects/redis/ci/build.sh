export CCACHE_BASEDIR="$PWD" CCACHE_NOHASHDIR=1 PATH="/usr/lib/ccache:$PATH"
make -C src redis-server MALLOC=libc OPTIMIZATION=-O0 USE_SYSTEMD=no
