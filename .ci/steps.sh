# Runs the steps of .ci/nightly, and keeps their results, so that a pass can be continued on another day.
#
# The caller sets `known` to the names of all steps, and defines a function step_NAME for each. A step gets `seed`,
# which is the same throughout a pass, and `store`, a directory for its runs.
records=store/nightly/results

# choose_steps ARGUMENT...: sets `chosen` and `seed`. Without arguments, it begins a new pass.
choose_steps() {
  local name
  chosen=()
  if [ $# = 0 ]; then
    rm -rf "$records"
    chosen=("${known[@]}")
  elif [ "$*" = --continue ]; then
    for name in "${known[@]}"; do
      grep -qs '^passed ' "$records/$name" || chosen+=("$name")
    done
  else
    for name in "$@"; do
      if [[ " ${known[*]} " != *" $name "* ]]; then
        echo "unknown step '$name'; .ci/nightly --list names the steps" >&2
        exit 2
      fi
      chosen+=("$name")
    done
  fi

  mkdir -p "$records"
  [ -e "$records/seed" ] || echo "${NIGHTLY_SEED:-$RANDOM}" >"$records/seed"
  seed=${NIGHTLY_SEED:-$(<"$records/seed")}
}

# Runs the chosen steps and prints the table of the pass. Exits with 1 if one of those steps has failed.
run_steps() {
  local name commit began code result failed=0
  echo "seed $seed"
  for name in "${chosen[@]}"; do
    step "$name"
    commit=$(git describe --always --dirty --exclude '*')
    began=$SECONDS
    store=store/nightly/$name
    rm -rf "$store"
    echo "unfinished $commit - $seed" >"$records/$name"
    # Bash ignores `set -e` in a subshell that is part of a condition, so read the exit code afterwards.
    set +e
    (set -e; "step_${name//-/_}")
    code=$?
    set -e
    result=passed
    if [ "$code" != 0 ]; then
      result=FAILED
      failed=1
    fi
    echo "$result $commit $((SECONDS - began)) $seed" >"$records/$name"
    print_result "$name"
  done

  step "results"
  print_row step result commit seconds seed
  for name in "${known[@]}"; do
    print_result "$name"
  done
  exit "$failed"
}

print_result() {
  local fields=("not run")
  [ ! -e "$records/$1" ] || read -ra fields <"$records/$1"
  print_row "$1" "${fields[@]}"
}

print_row() { printf '%-16s %-11s %-15s %7s %6s\n' "$@"; }
