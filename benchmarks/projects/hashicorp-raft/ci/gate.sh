exec splitbrain gate --base main --system ci/client.py --build 'GO111MODULE=off GOPATH="$PWD:/usr/share/gocode" go build -o bin/kvnode ./ci' "$@"
