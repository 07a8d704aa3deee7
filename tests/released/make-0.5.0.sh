#!/usr/bin/env bash
# Writes a small mesh with a named actor, witnesses and a commit to two tables into an archive, together with a backup
# of it. Run it with the binary and the Python package of that release, once:
# make-0.5.0.sh SHOAL tests/released/mesh-0.5.0.tar.gz
set -euo pipefail
shoal=$(realpath "$1") archive=$(realpath -m "$2")
work=$(mktemp -d); trap 'rm -rf "$work"' EXIT; cd "$work"

cat >fill.sh <<'FILL'
set -eu
"$1" sql "CREATE TABLE shop.stock AS SELECT 10 AS n; CREATE TABLE shop.sold AS SELECT 0 AS n"
"$1" sql "BEGIN; UPDATE shop.stock SET n = n - 3; UPDATE shop.sold SET n = n + 3; COMMIT"
python3 -c '
import shoal

class Counter:
    count = 0

    def add(self):
        self.count += 1
        return self.count

shoal.connect().named_actor(Counter, "shop/counter").add().result()'
"$1" backup "$PWD/mesh/backup"
sleep 20
FILL
SHOAL_SECRET="a secret that only the tests know" "$shoal" dev -n 3 --allow-exec --dir "$work/mesh" -- sh fill.sh "$shoal"

tar --owner=0 --group=0 --numeric-owner --exclude=log --exclude=lock --exclude=spill --exclude=ballast -C mesh \
    -czf "$archive" peer-1 peer-2 peer-3 backup
ls -l "$archive"
