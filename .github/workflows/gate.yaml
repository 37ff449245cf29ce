# Decides whether a pull request's changes to the protocols can be merged (docs/gate.md).
name: gate
on:
  pull_request:
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # the gate needs the base commit
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
          cache: pip
          cache-dependency-path: requirements.lock
      - run: make gate BASE="origin/$GITHUB_BASE_REF" FLAGS="--junit junit.xml --summary summary.md"
      - run: .venv/bin/splitbrain export --artifact "$RUNNER_TEMP/artifact" --include junit.xml --include summary.md
        if: always()
      - run: cat "$RUNNER_TEMP/artifact/summary.md" >> "$GITHUB_STEP_SUMMARY" || true
        if: always()
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: gate
          path: ${{ runner.temp }}/artifact
