exec splitbrain gate --base main --system ci/adapter.py "$@"
