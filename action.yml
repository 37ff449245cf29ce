# The gate as a GitHub action (docs/ci.md). It installs the commit of Splitbrain that `uses` names.
name: Splitbrain gate
description: Inject faults to decide whether a change to a distributed system can be merged.
inputs:
  args:
    description: Arguments of `splitbrain gate`, quoted as in a shell, such as `--system splitbrain/client.py`.
    required: true
  base:
    description: The commit to compare with. The default is the base of the pull request or merge group.
    default: ${{ github.event.pull_request.base.sha || github.event.merge_group.base_sha }}
  install:
    description: Arguments of `pip install` for what your files import, such as `-e .` or `-r requirements.txt`.
    default: ""
  root:
    description: With `true`, run as root and install what network, disk and clock faults of processes need.
    default: "false"
  working-directory:
    description: Your project's directory in the repository.
    default: ""
  python-version:
    description: The version of Python.
    default: "3.13"
  artifact:
    description: The name of the artifact with the reports. Each gate of a workflow needs its own.
    default: splitbrain-gate
runs:
  using: composite
  steps:
    - id: source
      name: Check the inputs, and identify Splitbrain's source
      shell: bash
      env:
        GATE_ARGS: ${{ inputs.args }}
        GATE_BASE: ${{ inputs.base }}
        GATE_ROOT: ${{ inputs.root }}
      run: |
        fail() { echo "::error::$1"; exit 254; }
        [ -n "$GATE_ARGS" ] || fail "args: expected the gate's arguments, such as --system FILE"
        [ -n "$GATE_BASE" ] || fail "base: expected a commit, because this event is not a pull request"
        [[ $GATE_ROOT =~ ^(true|false)$ ]] || fail "root: expected true or false"
        sum=$(cd "$GITHUB_ACTION_PATH" && find . -type f -print0 | sort -z | xargs -0 sha256sum | sha256sum)
        echo "key=splitbrain-${ImageOS:-}-$RUNNER_ARCH-${sum:0:16}" >> "$GITHUB_OUTPUT"
    - id: python
      uses: actions/setup-python@v6
      with:
        python-version: ${{ inputs.python-version }}
    - id: cached
      uses: actions/cache/restore@v5
      with:
        path: ${{ runner.temp }}/splitbrain-wheel
        key: ${{ steps.source.outputs.key }}-${{ steps.python.outputs.python-version }}
    - name: Compile Splitbrain
      if: steps.cached.outputs.cache-hit != 'true'
      shell: bash
      run: python -m pip wheel --quiet --no-deps --wheel-dir "$RUNNER_TEMP/splitbrain-wheel" "$GITHUB_ACTION_PATH"
    - uses: actions/cache/save@v5  # now, because a failed job would not save it
      if: steps.cached.outputs.cache-hit != 'true'
      with:
        path: ${{ runner.temp }}/splitbrain-wheel
        key: ${{ steps.cached.outputs.cache-primary-key }}
    - name: Install programs for faults
      if: inputs.root == 'true'
      shell: bash
      run: sudo apt-get update && sudo apt-get install -y fuse3 gcc libc6-dev
    - name: Install Splitbrain
      shell: bash
      working-directory: ./${{ inputs.working-directory }}
      env:
        GATE_INSTALL: ${{ inputs.install }}
      run: |
        wheels=("$RUNNER_TEMP"/splitbrain-wheel/*.whl)
        xargs python -m pip install --quiet "${wheels[0]}" <<<"$GATE_INSTALL"
    - id: gate
      name: Run the gate
      shell: bash
      working-directory: ./${{ inputs.working-directory }}
      env:
        GATE_ARGS: ${{ inputs.args }}
        GATE_BASE: ${{ inputs.base }}
        GATE_ROOT: ${{ inputs.root }}
      run: |
        # xargs splits at spaces and honours quotes, but expands nothing.
        xargs printf '%s\0' <<<"$GATE_ARGS" > "$RUNNER_TEMP/splitbrain-args"
        mapfile -d '' args < "$RUNNER_TEMP/splitbrain-args"
        prefix=()
        [ "$GATE_ROOT" = false ] || prefix=(sudo -E env "PATH=$PATH" "PYTHONPATH=${PYTHONPATH:-}")
        echo "directory=$PWD" >> "$GITHUB_OUTPUT"
        code=0
        "${prefix[@]}" splitbrain gate --base "$GATE_BASE" "${args[@]}" --junit junit.xml --summary summary.md || code=$?
        [ ! -f summary.md ] || cat summary.md >> "$GITHUB_STEP_SUMMARY"
        exit "$code"
    - uses: actions/upload-artifact@v6
      if: always() && steps.gate.outputs.directory != ''
      with:
        name: ${{ inputs.artifact }}
        path: |
          ${{ steps.gate.outputs.directory }}/junit.xml
          ${{ steps.gate.outputs.directory }}/summary.md
          ${{ steps.gate.outputs.directory }}/store/
          !${{ steps.gate.outputs.directory }}/store/**/latest
