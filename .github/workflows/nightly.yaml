# The steps of .ci/nightly that need no quiet machine.
# Longer hunts and the guest have their own workflows, and the hunts of published bugs have none.
# A step takes the sample of the day, unless the workflow is started by hand with `all`.
name: nightly
on:
  schedule:
    - cron: "7 1 * * *"
  workflow_dispatch:
    inputs:
      all:
        description: Run all cases instead of a sample
        type: boolean
permissions:
  contents: read
jobs:
  step:
    name: ${{ matrix.step }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ inputs.all && 360 || 90 }}
    strategy:
      fail-fast: false
      matrix:
        step: [large-samples, no-compiler, demo-can-fail, day, hunts, upgrades, search, planted-bugs, controls]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # upgrades start from an earlier release
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.step == 'controls'
        with:
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
      # The script needs root on Debian, and starts a container engine of its own.
      - run: |
          docker run --rm --init --privileged --volume /var/lib/docker --volume "$RUNNER_TEMP/bin:/usr/local/sbin" \
            --volume "$RUNNER_TEMP/artifact:/artifact" --volume "$PWD:/src" \
            --workdir /src --env NIGHTLY_ALL=${{ inputs.all && '1' || '0' }} \
            "python:$(cat .python-version)-bookworm" sh -ec '
            git config --system safe.directory "*"
            .ci/nightly ${{ matrix.step }} || { .venv/bin/splitbrain export --artifact /artifact; exit 1; }'
      - run: sudo chown -R "$USER" . "$RUNNER_TEMP/artifact"
        if: always()
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: nightly-${{ matrix.step }}
          path: ${{ runner.temp }}/artifact
