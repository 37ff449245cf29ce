# The gate as a GitHub action (docs/ci.md). It installs the commit of Splitbrain that `uses` names.
name: Splitbrain gate
description: Inject faults to decide whether a change to a distributed system can be merged.
inputs:
  args:
    description: Arguments of `splitbrain gate`, quoted as in a shell. A project with splitbrain.toml needs none.
    default: ""
  base:
    description: The commit to compare with. The default is what the pull request or merge group was merged into.
    default: ${{ github.event.merge_group.base_sha }}
  install:
    description: >-
      Arguments of `pip install` for what your client, checks or protocol import, such as `-e .` or `-r requirements.txt`.
      They go into Splitbrain's own virtual environment.
    default: ""
  root:
    description: >-
      With `true`, run as root and install what network, disk and clock faults of processes need.
      The default is `true` on GitHub's own runners, and `false` on others.
    default: ""
  working-directory:
    description: Your project's directory in the repository.
    default: ""
  python-version:
    description: The version of Python on which Splitbrain runs. The job keeps its own Python.
    default: "3.15"
  artifact:
    description: >-
      The name of the artifact with the reports. Each job of a workflow needs its own. The default is
      `splitbrain-gate`, and `splitbrain-gate-2` for a job's second gate.
    default: ""
outputs:
  splitbrain:
    description: The path of the installed `splitbrain` command, which is not on the job's `PATH`.
    value: ${{ steps.install.outputs.splitbrain }}
runs:
  using: composite
  steps:
    - id: source
      name: Check the inputs, and identify Splitbrain's source
      shell: bash
      env:
        GATE_BASE: ${{ inputs.base }}
        GATE_ROOT: ${{ inputs.root }}
        GATE_ARTIFACT: ${{ inputs.artifact }}
      run: |
        fail() { echo "::error::$1"; exit 254; }
        [ -n "$GATE_BASE$GITHUB_BASE_REF" ] || fail "base: expected a commit, because this event is not a pull request"
        [[ $GATE_ROOT =~ ^(true|false|)$ ]] || fail "root: expected true or false"
        if [ -z "$GATE_ROOT" ] && [ "$RUNNER_ENVIRONMENT $RUNNER_OS" = "github-hosted Linux" ]; then
          # A job in a container may lack sudo or apt-get.
          if sudo -n apt-get --version &> /dev/null; then GATE_ROOT=true; fi
        fi
        echo >> "$RUNNER_TEMP/splitbrain-uses"
        uses=$(wc -l < "$RUNNER_TEMP/splitbrain-uses")
        artifact=splitbrain-gate
        [ "$uses" -eq 1 ] || artifact+=-$((uses))
        sum=$(cd "$GITHUB_ACTION_PATH" && find . -type f -print0 | sort -z | xargs -0 sha256sum | sha256sum)
        {
          echo "root=${GATE_ROOT:-false}"
          echo "artifact=${GATE_ARTIFACT:-$artifact}"
          echo "key=splitbrain-${ImageOS:-}-$RUNNER_ARCH-${sum:0:16}"
        } >> "$GITHUB_OUTPUT"
    - id: python
      uses: actions/setup-python@v6
      with:
        python-version: ${{ inputs.python-version }}
        update-environment: false  # the nodes, the build and later steps keep the job's Python
    - id: venv
      name: Make a virtual environment for Splitbrain
      shell: bash
      env:
        PYTHON: ${{ steps.python.outputs.python-path }}
        VENV: ${{ runner.temp }}/splitbrain-python-${{ steps.python.outputs.python-version }}
      run: |
        # Outside the tool cache of GitHub's own machines, as in a container, this Python cannot find its library.
        libraries=
        "$PYTHON" -c '' 2> /dev/null || libraries=${LD_LIBRARY_PATH:+$LD_LIBRARY_PATH:}${PYTHON%/bin/*}/lib
        mkdir -p "$VENV/commands"
        for name in python splitbrain; do
          {
            echo "#!$BASH"
            [ -z "$libraries" ] || printf 'export LD_LIBRARY_PATH=%q\n' "$libraries"
            printf 'exec %q "$@"\n' "$VENV/bin/$name"
          } > "$VENV/commands/$name"
          chmod +x "$VENV/commands/$name"
        done
        LD_LIBRARY_PATH=${libraries:-${LD_LIBRARY_PATH:-}} "$PYTHON" -m venv "$VENV"
        echo "commands=$VENV/commands" >> "$GITHUB_OUTPUT"
    - id: wheel
      name: Look for a wheel of an earlier gate in this job
      shell: bash
      env:
        WHEEL_KEY: ${{ steps.source.outputs.key }}-${{ steps.python.outputs.python-version }}
      run: |
        echo "key=$WHEEL_KEY" >> "$GITHUB_OUTPUT"
        echo "directory=$RUNNER_TEMP/$WHEEL_KEY" >> "$GITHUB_OUTPUT"
        if compgen -G "$RUNNER_TEMP/$WHEEL_KEY/*.whl"; then echo "found=true" >> "$GITHUB_OUTPUT"; fi
    - id: cached
      uses: actions/cache/restore@v5
      if: steps.wheel.outputs.found != 'true'
      with:
        path: ${{ steps.wheel.outputs.directory }}
        key: ${{ steps.wheel.outputs.key }}
    - name: Compile Splitbrain
      if: steps.wheel.outputs.found != 'true' && steps.cached.outputs.cache-hit != 'true'
      shell: bash
      env:
        COMMANDS: ${{ steps.venv.outputs.commands }}
        WHEELS: ${{ steps.wheel.outputs.directory }}
      run: |
        # The build writes into its source directory, which would change the key.
        copy=$(mktemp -d "$RUNNER_TEMP/splitbrain-source.XXXXXX")
        cp -a "$GITHUB_ACTION_PATH/." "$copy"
        "$COMMANDS/python" -m pip wheel --quiet --no-deps --wheel-dir "$WHEELS" "$copy"
    - uses: actions/cache/save@v5  # now, because a failed job would not save it
      if: steps.wheel.outputs.found != 'true' && steps.cached.outputs.cache-hit != 'true'
      with:
        path: ${{ steps.wheel.outputs.directory }}
        key: ${{ steps.wheel.outputs.key }}
    - name: Install programs for faults
      if: steps.source.outputs.root == 'true'
      shell: bash
      run: sudo apt-get update && sudo apt-get install -y fuse3 gcc libc6-dev iproute2 iptables
    - id: install
      name: Install Splitbrain
      shell: bash
      working-directory: ./${{ inputs.working-directory }}
      env:
        GATE_INSTALL: ${{ inputs.install }}
        COMMANDS: ${{ steps.venv.outputs.commands }}
        WHEELS: ${{ steps.wheel.outputs.directory }}
      run: |
        xargs "$COMMANDS/python" -m pip install --quiet "$WHEELS"/*.whl <<<"$GATE_INSTALL"
        echo "splitbrain=$COMMANDS/splitbrain" >> "$GITHUB_OUTPUT"
    - id: gate
      name: Run the gate
      shell: bash
      working-directory: ./${{ inputs.working-directory }}
      env:
        GATE_ARGS: ${{ inputs.args }}
        GATE_BASE: ${{ inputs.base }}
        GATE_ROOT: ${{ steps.source.outputs.root }}
        GATE_COMMAND: ${{ steps.install.outputs.splitbrain }}
      run: |
        results=$(mktemp -d "$RUNNER_TEMP/splitbrain-results.XXXXXX")
        echo "results=$results" >> "$GITHUB_OUTPUT"
        # xargs splits at spaces and honours quotes, but expands nothing.
        xargs -r printf '%s\0' <<<"$GATE_ARGS" > "$RUNNER_TEMP/splitbrain-args"
        mapfile -d '' args < "$RUNNER_TEMP/splitbrain-args"
        # The event's base can be older than the commit into which GitHub has merged the pull request.
        base=origin/$GITHUB_BASE_REF
        if [ "$GITHUB_EVENT_NAME" = pull_request ] && [ "$(git rev-parse HEAD)" = "$GITHUB_SHA" ]; then base=HEAD^; fi
        gate=("$GATE_COMMAND" gate --base "${GATE_BASE:-$base}" "${args[@]}")
        gate+=(--junit "$results/junit.xml" --summary "$results/summary.md")
        sudo=()
        if [ "$GATE_ROOT" = true ]; then
          sudo=(sudo)
          # sudo drops the job's variables, and sudo-rs does even with -E. A pipe keeps secrets off all command lines.
          gate=(sudo perl -0e '/(.*?)=(.*)\0/s and $ENV{$1} = $2 while <STDIN>; exec @ARGV or die "$ARGV[0]: $!"' "${gate[@]}")
        fi
        store=${SPLITBRAIN_STORE:-store}
        for i in "${!args[@]}"; do
          case ${args[i]} in
            --store) store=${args[i + 1]:-$store} ;;
            --store=*) store=${args[i]#*=} ;;
          esac
        done
        echo "store=$store" >> "$GITHUB_OUTPUT"
        set -m  # or the gate and its nodes would ignore SIGINT
        "${gate[@]}" < <([ "$GATE_ROOT" != true ] || env -0) &
        pid=$!
        # A runner that cancels a job signals only this shell.
        stop() { trap '' INT TERM; "${sudo[@]}" bash -c "kill $pid" || true; wait "$pid" || true; }
        trap stop INT TERM
        code=0
        wait "$pid" || code=$?
        exit "$code"
    - id: export
      name: Copy the results without secrets, and show the summary
      if: always() && steps.gate.outputs.store != ''
      shell: bash
      working-directory: ./${{ inputs.working-directory }}
      env:
        GATE_COMMAND: ${{ steps.install.outputs.splitbrain }}
        GATE_STORE: ${{ steps.gate.outputs.store }}
        GATE_RESULTS: ${{ steps.gate.outputs.results }}
      run: |
        artifact=$(mktemp -d "$RUNNER_TEMP/splitbrain-artifact.XXXXXX")
        echo "directory=$artifact" >> "$GITHUB_OUTPUT"
        code=0
        if [ "$GATE_STORE" = store ] && [ -d splitbrain-store ]; then GATE_STORE=splitbrain-store; fi
        "$GATE_COMMAND" export --artifact "$artifact" --store "$GATE_STORE" \
          --include "$GATE_RESULTS/junit.xml" --include "$GATE_RESULTS/summary.md" || code=$?
        [ ! -f "$artifact/summary.md" ] || cat "$artifact/summary.md" >> "$GITHUB_STEP_SUMMARY"
        exit "$code"
    - uses: actions/upload-artifact@v6
      if: always() && steps.export.outputs.directory != ''
      with:
        name: ${{ steps.source.outputs.artifact }}
        path: ${{ steps.export.outputs.directory }}
