#!/usr/bin/env bash
# Writes a small mesh with tables, streams, a key, a job's record, a reader's options and a program's
# output into an archive. Run it with the binary of that release, once:
# make-0.3.0.sh SHOAL tests/released/mesh-0.3.0.tar.gz
set -euo pipefail
shoal=$(realpath "$1") archive=$(realpath -m "$2")
work=$(mktemp -d); trap 'rm -rf "$work"' EXIT; cd "$work"

cat >fill.sh <<'FILL'
set -eu
printf 'zip;city\n01067;Dresden\n53111;Bonn\n' >places.csv
"$1" put places.csv files/places.csv --read "delim => ';', types => {'zip': 'VARCHAR'}"
printf 'b\na\nb\n' >words.txt
"$1" put words.txt files/words.txt
"$1" run --input files/words.txt --map 'tr a-z A-Z' --reduce uniq --output files/upper/

"$1" sql "CREATE TABLE shop.fares AS SELECT value AS id, value % 3 AS zone FROM range(100)"
"$1" sql "DELETE FROM shop.fares WHERE zone = 0"
"$1" sql "CREATE VIEW shop.zones AS SELECT zone, count(*) AS fares FROM shop.fares GROUP BY zone"

"$1" sql "CREATE SOURCE live.rides (city VARCHAR, km BIGINT)"
"$1" sql "CREATE MATERIALIZED VIEW live.totals AS SELECT city, sum(km) AS km FROM live.rides GROUP BY city"
"$1" sql "CREATE SINK live.archive FROM live.rides WITH (connector = 'delta', table = 'shop/rides')"
"$1" sql "INSERT INTO live.rides VALUES ('Bonn', 3), ('Ulm', 5), ('Bonn', 4)"
until [ "$("$1" sql --format csv "SELECT count(*) FROM shop.rides" 2>/dev/null | tail -1)" = 3 ]; do sleep 1; done

"$1" key new reader --bucket shop --read-only >mesh/key
"$1" sql --detach --keep 3650d "SELECT sum(id) AS ids FROM shop.fares" >mesh/job
"$1" job result "$(cat mesh/job)"
FILL
SHOAL_SECRET="a secret that only the tests know" "$shoal" dev -n 3 --allow-exec --dir mesh -- sh fill.sh "$shoal"

tar --owner=0 --group=0 --numeric-owner --exclude=log --exclude=lock --exclude=spill -C mesh -czf "$archive" \
    peer-1 peer-2 peer-3 key job
ls -l "$archive"
