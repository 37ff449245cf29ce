exec splitbrain gate --base main --system ci/client.py --build 'sh -eu ci/build.sh' "$@"
