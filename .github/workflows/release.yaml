# Builds and tests the distributions. A tag such as v1.2.3 also publishes them; see "Releasing" in CONTRIBUTING.md.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  portable:
    name: source archive and pure wheel
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - name: The tag names the version
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" pyproject.toml
      - run: pip install build twine
      - run: SPLITBRAIN_PURE=1 python -m build  # builds the wheel from the archive
      - run: twine check --strict dist/*
      - name: Test the pure wheel
        run: |
          python -m venv "$RUNNER_TEMP/pure"
          "$RUNNER_TEMP/pure/bin/pip" install dist/*.whl
          PATH="$RUNNER_TEMP/pure/bin:$PATH" .ci/installed.sh pure
      - name: Test the source archive
        run: |
          python -m venv "$RUNNER_TEMP/source"
          "$RUNNER_TEMP/source/bin/pip" install dist/*.tar.gz
          PATH="$RUNNER_TEMP/source/bin:$PATH" .ci/installed.sh compiled
      - uses: actions/upload-artifact@v6
        with:
          name: dist-portable
          path: dist/
  compiled:
    name: wheels (${{ matrix.runner }})
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v5
      - run: pipx run cibuildwheel==4.4.0 --output-dir dist  # its settings are in pyproject.toml
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ matrix.runner }}
          path: dist/
  publish:
    if: github.event_name == 'push'
    needs: [portable, compiled]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    environment: pypi
    permissions:
      id-token: write  # trusted publishing, which needs no stored token
    steps:
      - uses: actions/download-artifact@v6
        with:
          pattern: dist-*
          merge-multiple: true
          path: dist
      - uses: pypa/gh-action-pypi-publish@release/v1
