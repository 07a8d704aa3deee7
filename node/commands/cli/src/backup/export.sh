#!/usr/bin/env bash
# Fills an empty mesh from an export of 0.4.0. `shoal restore` runs this with FOLDER, and perhaps --resume.
set -euo pipefail
shopt -s nullglob dotglob

# fail MESSAGE HINT
fail() {
  printf 'error: %s\nhint: %s\n' "$1" "$2" >&2
  exit 1
}

# run_each FILE FILTER [OPTION…]: runs shoal with each list of arguments that jq makes of the file.
run_each() {
  jq -r "${@:3}" "($2) | [\"shoal\", .[] | tostring] | @sh" "$folder/$1" >"$scratch/commands"
  bash -e "$scratch/commands" </dev/null >/dev/null
}

restore_replicas() {
  run_each buckets.json '.[] | select(.replicas or .write_copies)
    | ["bucket", "set", "--copies", .replicas // "default", "--synced", .write_copies // "default", "--", .name]'
}

restore_objects() {
  local bucket
  for bucket in "$folder"/objects/*/; do
    shoal put --resume -- "$bucket" "$(basename "$bucket")/"
  done
  # An object whose format or options do not follow from its file is put once more. Logs need neither.
  shoal ls --json >"$scratch/restored.json"
  # shellcheck disable=SC2016
  run_each objects.json 'INDEX($restored[0][]; .name) as $now | .[] | $now[.name] as $it
    | select($it and [.format, .read] != [$it.format, $it.read] and (.name | test("/_delta_log/|/_shoal[-_]") | not))
    | ["put", "--format", .format, ("--read=" + (.read // empty)), "--", "\($folder)/objects/\(.name)", .name]' \
    --slurpfile restored "$scratch/restored.json" --arg folder "$folder"
}

# create_streams CONDITION: creates those that meet it and are not there, each after its inputs.
create_streams() {
  shoal streams --json >"$scratch/streams.json"
  # A statement has the name under which the stream was created, even if it was moved since.
  # shellcheck disable=SC2016
  run_each streams.json 'INDEX(.name) as $all | INDEX($there[0][]; .name) as $now
    | def depth: [.inputs[] | $all[.name] // empty | depth + 1] | max // 0;
      def quoted: "\u0027" + gsub("\u0027"; "\u0027\u0027") + "\u0027";
      map(select(($now[.name] | not) and '"$1"')) | sort_by(depth)[] | (.name | quoted) as $name
    | ["sql", "--", (.statement | sub($head; "\(.head)\($name)"; "i"))]' \
    --slurpfile there "$scratch/streams.json" \
    --arg head "(?<head>\bCREATE\s+(OR\s+REPLACE\s+)?(SOURCE|MATERIALIZED\s+VIEW)\s+(IF\s+NOT\s+EXISTS\s+)?)('[^']*'|\"[^\"]*\"|[^\s(])+"
}

# Each part is one append, so the number of a source's appends tells where to go on.
restore_rows() {
  local number name part
  jq -r "INDEX(.name) as \$all | to_entries[] | select(.value | $is_plain_source) | \"\(.key) \(.value.name)\"" \
    "$folder/streams.json" | while read -r number name; do
    part=$(shoal streams --json | jq --arg name "$name" '.[] | select(.name == $name) | .appends')
    while [ -d "$folder/rows/$number/backup_part=$part" ]; do
      shoal append -- "$folder/rows/$number/backup_part=$part"/*.parquet "$name" </dev/null
      part=$((part + 1))
    done
  done
}

# These come last: a quota would refuse objects, and a history would keep those that were put twice.
restore_limits() {
  # shellcheck disable=SC2016
  run_each buckets.json '.[] | .name as $name
    | (select(.history_s > 0) | ["--history", "\(.history_s)s"]),
      (select(.quota_bytes) | ["--quota", .quota_bytes]),
      (.expiry[]? | select(.disabled | not)
        | ["--expire=\(.objects_s // empty)s", "--expire-versions=\(.versions_s // empty)s",
           "--expire-uploads=\(.uploads_s // empty)s"] as $ages
        | select($ages != []) | $ages + ["--prefix=\(.prefix | select(. != ""))"])
    | ["bucket", "set"] + . + ["--", $name]'
}

print_what_is_left() {
  jq -r '.[] | select(.kind == "sink") | "not restored: \(.statement)"' "$folder/streams.json"
  jq -r '.[] | "not restored: the key \(.name); keys.json has its rights"' "$folder/keys.json"
}

command -v jq >/dev/null || fail "jq is not installed" "install it, as with: apt-get install jq"
[ -e "$1/complete" ] || fail "'$1' is no complete backup" "take another; to restore what it has: touch '$1/complete'"
folder=$(cd "$1" && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
objects=$(shoal ls --json | jq length)
[[ $objects == 0 || $# == 2 ]] ||
  fail "the mesh is not empty, so nothing was restored" "start a new mesh; to go on with a restore, add --resume"

# A connector creates the source NAME.errors itself.
# shellcheck disable=SC2016
is_plain_source='(.kind == "source" and (.connector | not) and ($all[.name | rtrimstr(".errors")].connector | not))'

restore_replicas
restore_objects
create_streams "$is_plain_source"
restore_rows
create_streams '(.kind == "view" or .kind == "source" and .connector)'
restore_limits
print_what_is_left >&2
echo "the backup of $(cat "$folder/complete") is restored" >&2
