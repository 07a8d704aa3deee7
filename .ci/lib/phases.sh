# shellcheck shell=bash
# Runs the phases of a long script, and ends with a table of their times and outcomes.

phases=$(mktemp -d)
trap 'print_phases' EXIT
# What runs in the background does not hear Ctrl-C.
trap 'trap "" TERM; kill 0; exit 130' INT

# phase NAME COMMAND...: runs the command and notes its times. A failure does not end the script.
phase() {
  local TIMEFORMAT='%0R %0U %0S' status times
  times=$(mktemp -p "$phases")
  echo "== $1"
  set +e
  # Without the inner braces, bash prints the times to the command's stderr.
  { time { (set -e && "${@:2}") 2>&3; }; } 3>&2 2>"$times"
  status=$?
  set -e
  echo "$status $(tail -n 1 "$times") $1" >>"$phases/table"
}

has_failed() {
  awk '$1 { failed = 1 } END { exit !failed }' "$phases/table"
}

# Runs two functions at once. The output of the first comes last.
side_by_side() {
  local log first
  log=$(mktemp -p "$phases")
  "$1" >"$log" 2>&1 &
  first=$!
  "$2"
  wait $first || echo "1 0 0 0 $1" >>"$phases/table"
  cat "$log"
}

# in_lanes COUNT FUNCTION ARGUMENT...: calls the function with each argument in turn, so many calls at once.
# The output of each comes when it ends.
in_lanes() {
  local argument log
  for argument in "${@:3}"; do
    while [ "$(jobs -rp | wc -l)" -ge "$1" ]; do sleep 1; done
    log=$(mktemp -p "$phases")
    (
      trap '[ $? = 0 ] || echo "1 0 0 0 $argument" >>"$phases/table"; cat "$log" >&4' EXIT
      "$2" "$argument"
    ) 4>&1 >"$log" 2>&1 &
  done
  wait
}

print_phases() {
  local status=$?
  touch "$phases/table"
  awk -v total=$SECONDS '
    BEGIN { printf "\n%-24s %8s %10s\n", "minutes", "clock", "processor" }
    {
      cpu += $3 + $4; name = $5
      for (i = 6; i <= NF; i++) name = name " " $i
      printf "%-24s %8.1f %10.1f%s\n", name, $2 / 60, ($3 + $4) / 60, $1 ? "   FAILED" : ""
    }
    END { printf "%-24s %8.1f %10.1f\n", "all, some side by side", total / 60, cpu / 60 }' "$phases/table"
  ! has_failed || status=1
  rm -rf "$phases"
  exit "$status"
}
