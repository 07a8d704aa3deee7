#!/usr/bin/env bash
# Writes a small mesh with a keyed stream, a macro, a Python function and versions of an object into an archive. Its
# peers are copied while they run, so their registers are in the log. Run it with the binary and the Python package of
# that release, once: make-0.4.0.sh SHOAL tests/released/mesh-0.4.0.tar.gz
set -euo pipefail
shoal=$(realpath "$1") archive=$(realpath -m "$2")
work=$(mktemp -d); trap 'rm -rf "$work"' EXIT; cd "$work"

cat >fill.sh <<'FILL'
set -eu
"$1" bucket set kept --history 3650d
for word in one two one; do echo $word >note.txt; "$1" put note.txt kept/note.txt; done

"$1" sql "CREATE MACRO shop.gross(net) AS net * 2; CREATE MACRO shop.hex(n) AS 'own ' || n"
python3 -c 'import shoal; shoal.connect().register(lambda n: n + 1, "shop.next", parameters=["BIGINT"], returns="BIGINT")'

"$1" sql "CREATE SOURCE live.customers (id BIGINT PRIMARY KEY, city VARCHAR)"
"$1" sql "CREATE MATERIALIZED VIEW live.cities AS SELECT city, count(*) AS n FROM live.customers GROUP BY city"
for id in $(seq 20); do "$1" sql "INSERT INTO live.customers VALUES ($id, 'Oslo')"; done
"$1" sql "INSERT INTO live.customers VALUES (2, 'Lima'); FROM live.cities"
sleep 20

pkill -STOP -f "$PWD/mesh/peer-"
cp -a mesh copy
pkill -CONT -f "$PWD/mesh/peer-"
FILL
SHOAL_SECRET="a secret that only the tests know" "$shoal" dev -n 3 --allow-exec --dir "$work/mesh" -- sh fill.sh "$shoal"

tar --owner=0 --group=0 --numeric-owner --exclude=log --exclude=lock --exclude=spill --exclude=ballast -C copy \
    -czf "$archive" peer-1 peer-2 peer-3
ls -l "$archive"
