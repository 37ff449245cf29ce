# Runs the steps of .ci/nightly, and keeps their results, so that a pass can be continued on another day.
#
# The caller sets `steps` to lines of the form NAME NIGHTS DESCRIPTION, and defines a function step_NAME for each.
# A step gets these variables:
#
#   seed      the same throughout a pass
#   nights    among how many nights its work is divided; 1 with NIGHTLY_ALL=1
#   sample    SEED/NIGHTS, for the option --sample (benchmarks/sampling.py)
#   store     a directory for its runs
records=store/nightly/results
sampling=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../benchmarks/sampling.py")

# choose_steps ARGUMENT...: sets `chosen` and `seed`. Without arguments, it begins a new pass.
choose_steps() {
  local name nights
  [[ ${NIGHTLY_SEED:-0} =~ ^(0|[1-9][0-9]{0,11})$ ]] || reject "NIGHTLY_SEED: expected a number of up to 12 digits"
  [[ ${NIGHTLY_ALL:-0} = [01] ]] || reject "NIGHTLY_ALL: expected 0 or 1"
  known=()
  declare -gA nights_of=()
  while read -r name nights _; do
    [ "${NIGHTLY_ALL:-}" != 1 ] || nights=1
    known+=("$name")
    nights_of[$name]=$nights
  done <<<"$steps"

  chosen=()
  if [ $# = 0 ]; then
    rm -rf "$records"
    chosen=("${known[@]}")
  elif [ "$*" = --continue ]; then
    for name in "${known[@]}"; do
      has_passed "$name" || chosen+=("$name")
    done
  else
    for name in "$@"; do
      [[ " ${known[*]} " = *" $name "* ]] || reject "unknown step '$name'; .ci/nightly --list names the steps"
      chosen+=("$name")
    done
  fi

  mkdir -p "$records"
  touch store/.splitbrain-store # or these records would look like a project's own files
  # The number of the day, so that successive nights have consecutive seeds.
  [ -e "$records/seed" ] || echo "${NIGHTLY_SEED:-$(($(date +%s) / 86400))}" >"$records/seed"
  seed=${NIGHTLY_SEED:-$(<"$records/seed")}
}

reject() {
  echo "$1" >&2
  exit 2
}

# A sample that has passed does not count if everything is asked for.
has_passed() {
  local pattern='^passed '
  [ "${NIGHTLY_ALL:-}" != 1 ] || pattern='^passed .* all$'
  grep -qs "$pattern" "$records/$1"
}

# Runs the chosen steps and prints the table of the pass. Exits with 1 if one of those steps has failed.
run_steps() {
  local name commit began code result part failed=0
  echo "seed $seed"
  for name in "${chosen[@]}"; do
    step "$name"
    commit=$(present_commit)
    began=$SECONDS
    nights=${nights_of[$name]}
    sample=$seed/$nights
    part=1/$nights
    [ "$nights" != 1 ] || part=all
    store=store/nightly/$name
    rm -rf "$store"
    echo "unfinished $commit - $seed $part" >"$records/$name"
    attempt "step_${name//-/_}"
    result=passed
    if [ "$code" != 0 ]; then
      result=FAILED
      failed=1
    fi
    echo "$result $commit $((SECONDS - began)) $seed $part" >"$records/$name"
    print_result "$name"
  done

  step "results"
  print_table
  exit "$failed"
}

# attempt COMMAND...: runs a command until its first error, and sets `code`.
# Bash ignores `set -e` in everything that a condition calls, so neither this nor `each` may be part of one.
attempt() {
  set +e
  (set -e; "$@")
  code=$?
  set -e
}

# each FUNCTION CASE...: calls the function with each case. A failure does not stop the later ones.
each() {
  local one code failures=()
  for one in "${@:2}"; do
    echo "-- $one ($SECONDS s)"
    attempt "$1" "$one"
    [ "$code" = 0 ] || failures+=("$one")
  done
  [ "${#failures[@]}" = 0 ] || { printf 'failed: %s\n' "${failures[@]}"; return 1; }
}

# take_sample CASE...: sets `sampled` to the step's sample of the cases. It fails if there are none.
take_sample() {
  local lines
  lines=$(python3 "$sampling" "$sample" "$@")
  mapfile -t sampled <<<"$lines"
}

# share AMOUNT: prints the step's part of an amount, rounded up
share() { echo $((($1 + nights - 1) / nights)); }

present_commit() { git describe --always --dirty --exclude '*'; }

print_table() {
  local name result commit seconds present total=0 outdated=()
  present=$(present_commit)
  print_row step result commit seconds seed cases
  for name in "${known[@]}"; do
    print_result "$name"
    [ -e "$records/$name" ] || continue
    read -r result commit seconds _ <"$records/$name"
    [ "$result" = unfinished ] || total=$((total + seconds))
    [ "$result" != passed ] || [ "$commit" = "$present" ] || outdated+=("$name")
  done
  print_row total "" "" "$total"
  [ "${#outdated[@]}" = 0 ] || echo "kept from another commit than $present: ${outdated[*]}"
}

print_result() {
  local fields=("not run")
  [ ! -e "$records/$1" ] || read -ra fields <"$records/$1"
  print_row "$1" "${fields[@]}"
}

print_row() { printf '%-16s %-11s %-15s %7s %6s %5s\n' "$@"; }
