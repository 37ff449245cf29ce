exec splitbrain gate --base main --system ci/client.py "$@"
