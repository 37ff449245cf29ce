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
      - run: cat summary.md >> "$GITHUB_STEP_SUMMARY"
        if: always() && hashFiles('summary.md') != ''
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: gate
          path: |
            junit.xml
            store/
            !store/**/latest
