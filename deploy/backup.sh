#!/usr/bin/env bash
# Copies what a running mesh holds into a new folder, for restore.sh. It needs jq, and the rights of an admin.
# docs/operations.md says what it keeps.
#
#   deploy/backup.sh FOLDER
set -euo pipefail
umask 077

# A source's rows are saved in parts of about this size, since one append takes 64 MiB at most.
part_bytes=$((4 << 20))
part_rows_max=1000000

# fail MESSAGE HINT
fail() {
  printf 'error: %s\nhint: %s\n' "$1" "$2" >&2
  exit 1
}

sql_text() { printf "'%s'" "${1//\'/\'\'}"; }

# Source number N of streams.json goes to rows/N/.
save_rows() {
  local number rows name part
  jq -r --argjson bytes $part_bytes --argjson most $part_rows_max '
    to_entries[] | .key as $number | .value | select(.kind == "source")
    | ([([.rows * $bytes / (.bytes + 1) | floor, 1] | max), $most] | min) as $rows
    | "\($number) \($rows) \(.name)"' "$folder/streams.json" |
    while read -r number rows name; do
      part="(CAST(row_number() OVER (ORDER BY _append) AS BIGINT) - 1) / $rows AS backup_part"
      shoal sql "COPY (SELECT *, $part FROM $(sql_text "$name"))
                 TO $(sql_text "$folder/rows/$number") (FORMAT parquet, PARTITION_BY (backup_part))" </dev/null >/dev/null
    done
}

[[ $# == 1 && $1 != -* ]] || { echo "Usage: backup.sh FOLDER" >&2 && exit 2; }
command -v jq >/dev/null || fail "jq is not installed" "install it, as with: apt-get install jq"
[ ! -e "$1" ] || fail "'$1' exists" "give each backup a new folder: an old one has objects that were removed since"
shoal status >/dev/null
mkdir -p "$1/objects" "$1/rows"
folder=$(cd "$1" && pwd)

shoal bucket ls --json >"$folder/buckets.json"
shoal key ls --json >"$folder/keys.json"
shoal streams --json >"$folder/streams.json"
shoal ls --json >"$folder/objects.json"
save_rows
if [ "$(jq length "$folder/objects.json")" -gt "$(jq length "$folder/streams.json")" ]; then
  shoal get -r / "$folder/objects" ||
    fail "the backup lacks the objects that are named above" "mend the cause, and back up into a new folder"
fi
date -u +%FT%TZ >"$folder/complete"
echo "the backup in '$folder' is complete" >&2
