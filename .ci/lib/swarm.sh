# shellcheck shell=bash
# Runs swarms of the simulator.

# .ci/slow runs the liveness check with the seeds from 1 to this.
liveness_seeds=500

# require_runs COUNT COMMAND...: runs a swarm, and fails unless so many of its runs have finished.
# The swarm itself also succeeds if its time ends before its first run does.
require_runs() {
  "${@:2}" --json | python3 -c '
import json, sys
lines = sys.stdin.readlines() or sys.exit("error: the swarm gave no verdict")
verdict = json.loads(lines[-1])
print(json.dumps(verdict, indent=None if verdict["holds"] else 2, ensure_ascii=False))
if verdict["holds"] and verdict["runs"] < int(sys.argv[1]):
    sys.exit("error: the swarm finished {} runs, but {} are required".format(verdict["runs"], sys.argv[1]))
' "$1"
}

# Lets the commit choose among interchangeable seeds, unless SHOAL_SEED_CHOICE is set.
choose_seeds() {
  local commit
  commit=$(git -C "$root" rev-parse HEAD 2>/dev/null || echo 0)
  export SHOAL_SEED_CHOICE=${SHOAL_SEED_CHOICE:-$((16#${commit:0:7}))}
  echo "To run the same seeds again, set SHOAL_SEED_CHOICE=$SHOAL_SEED_CHOICE"
}

# liveness_sample COUNT: runs so many of the liveness check's seeds.
liveness_sample() {
  local first=$((1 + SHOAL_SEED_CHOICE % (liveness_seeds - $1 + 1)))
  require_runs "$1" "$SHOAL" sim swarm --scenario liveness --seed "$first" --seeds "$1" --no-shrink
}
