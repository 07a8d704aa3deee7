#!/usr/bin/env bash
# Writes the data directories of a small mesh into an archive. Run it with the
# binary of that release, once: make-0.1.0.sh SHOAL tests/released/mesh-0.1.0.tar.gz
# What is in there, tests/released.rs reads again with every later build.
set -euo pipefail
shoal=$(realpath "$1") archive=$(realpath -m "$2")
work=$(mktemp -d); trap 'rm -rf "$work"' EXIT; cd "$work"

mkdir -p "in/a folder"
{
    echo "city,fare,zip"
    for n in $(seq 1 6000); do
        if ((n % 3)); then echo "Köln,$n.25,0$((5000 + n % 90))"; else echo "Bonn,$n.5,53111"; fi
    done
} >in/rides.csv
for n in $(seq 1 30); do echo "{\"n\":$n,\"tag\":\"t$((n % 4))\"}"; done >"in/a folder/notes.jsonl"
"$shoal" sql --local "SELECT city, count(*) AS rides, sum(fare) AS fares FROM 'in/rides.csv' GROUP BY city ORDER BY city" \
    -o in/cities.parquet
head -c 100000 /dev/zero | tr '\0' z >zeds

cat >fill.sh <<'FILL'
set -eu
"$1" put in/ table/
"$1" bucket set kept --history 3650d
for text in one two three; do echo $text >text; "$1" put text kept/note.txt; done
"$1" bucket set single --copies 1
"$1" put zeds single/zeds.txt
echo first >text; "$1" put text log/lines.txt
echo second >text; "$1" append text log/lines.txt
"$1" put text log/gone.txt; "$1" rm log/gone.txt
"$1" weight 200 peer-2
"$1" zone rack-7 peer-2
FILL
SHOAL_SECRET="a secret that only the tests know" "$shoal" dev -n 3 --dir mesh -- sh fill.sh "$shoal"

tar --owner=0 --group=0 --numeric-owner --exclude=log --exclude=lock --exclude=spill -C mesh -czf "$archive" peer-1 peer-2 peer-3
ls -l "$archive"
