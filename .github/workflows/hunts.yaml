# Hunts every built-in protocol each night, with new seeds. A failure's report is in the job's artifact.
name: hunts
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  hunt:
    name: hunt ${{ matrix.system }}
    runs-on: ubuntu-latest
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        system: [raft, gossip, bft, hybrid, fleet, fleet-bft, notes]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
          cache: pip
          cache-dependency-path: requirements.lock
      - run: make setup
      - run: .venv/bin/splitbrain hunt --system ${{ matrix.system }} --minutes 30
      - run: .venv/bin/splitbrain export --artifact "$RUNNER_TEMP/artifact"
        if: always()
      - run: cat "$RUNNER_TEMP"/artifact/store/*/*/summary.md >> "$GITHUB_STEP_SUMMARY" || true
        if: always()
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: hunt-${{ matrix.system }}
          path: ${{ runner.temp }}/artifact
