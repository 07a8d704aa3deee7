#!/usr/bin/env bash
# Upgrades a mesh whose peers run as shoal.service, in place. It needs install.sh and upgrade-steps.sh beside it.
set -euo pipefail

usage() {
  cat <<'END'
Usage: upgrade.sh [--ssm] [--sha256 SUM] RELEASE MACHINE...

Verifies a release on every machine, then stops all peers, installs it, and starts them again.
Name all machines, guests too. It is safe to run it again after a failure.

  RELEASE        a URL with the files of a release, or a folder that has them on every machine
  MACHINE        a destination of ssh: root, or an account that needs no password for sudo

  --sha256 SUM   for a fleet of deploy/tofu: RELEASE is the binary's URL in the cloud's object store
  --ssm          reach the machines through AWS Systems Manager: each MACHINE is an instance id
END
}

# How long Systems Manager may take to deliver a step, and then to run it.
ssm_seconds_max=900

main() {
  here=$(dirname "$0")
  read_arguments "$@"
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT

  on_all stage || fail "the release is not ready on all machines" "no peer was stopped; fix that, and run this again"
  [ "$(cat "$scratch"/stage.* | sort -u | wc -l)" = 1 ] ||
    fail "the machines found different releases" "no peer was stopped; give them all the same files"
  if ! on_all stop; then
    on_all start || true
    fail "not all peers have stopped" "nothing was installed, and the peers were started again; fix that, and run this again"
  fi
  on_all install || fail "the release is not installed on all machines" \
    "all peers are stopped, and their data is unchanged; run this again, without any machine that is gone for good"
  on_all start || fail "not all peers have started" "the release is installed; see 'journalctl -u shoal' on those machines"
  machines=("${machines[0]}")
  on_all check || fail "the release is installed, but the mesh is not healthy" \
    "see 'shoal status'; if a machine was left out, run this again and name it too"
}

read_arguments() {
  reach=by_ssh sha256=''
  while [[ ${1:-} == -* ]]; do
    case $1 in
      -h | --help) usage && exit ;;
      --ssm) reach=by_ssm ;;
      --sha256)
        [[ ${2:-} =~ ^[0-9a-f]{64}$ ]] || misuse "--sha256 needs the 64 hex digits that sha256sum prints"
        sha256=$2 && shift
        ;;
      *) misuse "there is no option $1" ;;
    esac
    shift
  done
  [ $# -ge 2 ] || misuse "name a release, and the machines"
  release=$1 machines=("${@:2}")
  [[ " ${machines[*]}" != *" -"* ]] || misuse "options go before the release"
}

# on_all STEP: runs a step on all machines at once, and shows what they print. Fails if it fails on any.
on_all() {
  local at pids=() status=0
  echo "== $1"
  program "$1" >"$scratch/program" || return
  for at in "${!machines[@]}"; do
    "$reach" "${machines[at]}" <"$scratch/program" >"$scratch/$1.$at" 2>"$scratch/errors.$at" &
    pids+=($!)
  done
  for at in "${!machines[@]}"; do
    wait "${pids[at]}" || { status=1 && echo "FAILED" >>"$scratch/errors.$at"; }
    cat "$scratch/$1.$at" "$scratch/errors.$at" | while IFS= read -r line; do echo "${machines[at]}: $line"; done
  done
  return $status
}

# program STEP: prints the script that runs a step on a machine.
program() {
  local installer
  installer=$(cat "$here/install.sh") && cat "$here/upgrade-steps.sh" || return
  printf 'release=%q sha256=%q installer=%q\nstep_%s </dev/null\n' "$release" "$sha256" "$installer" "$1"
}

# by_ssh MACHINE: runs the script on standard input as root.
by_ssh() {
  # shellcheck disable=SC2016
  ssh -o BatchMode=yes -o ConnectTimeout=15 -o ServerAliveInterval=15 "$1" \
    'if [ "$(id -u)" = 0 ]; then bash -s; else sudo -n bash -s; fi'
}

# by_ssm INSTANCE: the same through Systems Manager.
by_ssm() {
  local script id result='{}' deadline=$((SECONDS + 2 * ssm_seconds_max))
  export AWS_RETRY_MODE=standard AWS_MAX_ATTEMPTS=10
  script=$(base64 | tr -d '\n')
  id=$(aws ssm send-command --instance-ids "$1" --document-name AWS-RunShellScript --timeout-seconds $ssm_seconds_max \
    --parameters "{\"commands\": [\"echo $script | base64 -d | bash -s\"], \"executionTimeout\": [\"$ssm_seconds_max\"]}" \
    --query Command.CommandId --output text) || return
  while [[ $(jq -r .Status <<<"$result") =~ ^(null|Pending|InProgress|Delayed)$ ]] && ((SECONDS < deadline)); do
    sleep 2
    # A command is unknown for a moment after it was sent.
    result=$(aws ssm get-command-invocation --command-id "$id" --instance-id "$1" --output json 2>&1) || {
      [[ $result == *InvocationDoesNotExist* ]] || { echo "$result" >&2 && return 1; }
      result='{}'
    }
  done
  jq -j '.StandardOutputContent // ""' <<<"$result"
  jq -j '.StandardErrorContent // ""' <<<"$result" >&2
  [ "$(jq -r .Status <<<"$result")" = Success ]
}

# fail MESSAGE HINT
fail() {
  printf 'error: %s\nhint: %s\n' "$1" "$2" >&2
  exit 1
}

misuse() {
  printf 'error: %s\n\n' "$1" >&2
  usage >&2
  exit 2
}

main "$@"
