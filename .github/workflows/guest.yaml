# Builds the kernel of the deterministic guest, unless it is cached, and runs the guest's tests as an ordinary user.
name: guest
on:
  schedule:
    - cron: "47 2 * * *"
  pull_request:
    paths: ["harness/vm/**", "tests/harness/vm/**"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  guest:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
          cache: pip
          cache-dependency-path: requirements.lock
      - run: sudo apt-get update && sudo apt-get install -y flex bison bc fuse3 etcd-server
      - run: make setup
      - id: kernel
        run: echo "name=$(.venv/bin/splitbrain vm name)" >> "$GITHUB_OUTPUT"
      - uses: actions/cache@v5
        with:
          path: ~/.cache/splitbrain/kernels
          key: splitbrain-${{ steps.kernel.outputs.name }}
      - run: .venv/bin/splitbrain vm build --download
      - run: .venv/bin/python -m pytest tests/harness/vm
