#!/usr/bin/env bash
# Writes an export of a small mesh into an archive. Run it with the binary and the deploy/backup.sh of that release,
# once: make-export-0.4.0.sh SHOAL BACKUP_SH tests/released/export-0.4.0.tar.gz
set -euo pipefail
shoal=$(realpath "$1") backup=$(realpath "$2") archive=$(realpath -m "$3")
work=$(mktemp -d); trap 'rm -rf "$work"' EXIT; cd "$work"
mkdir bin && ln -s "$shoal" bin/shoal

cat >fill.sh <<'FILL'
set -eu
printf 'zip\n1234\n' | shoal put - raw/zips --format csv --read "types => {'zip': 'VARCHAR'}"
shoal sql "CREATE TABLE shop.orders AS SELECT 1 AS n; INSERT INTO shop.orders VALUES (2);
  CREATE SOURCE live.bids (price DOUBLE); INSERT INTO live.bids VALUES (1.5), (2.5);
  CREATE MATERIALIZED VIEW live.total AS SELECT sum(price) AS total FROM live.bids;
  CREATE SINK live.archive FROM live.bids WITH (connector = 'delta', table = 'shop/bids')"
sleep 10
bash "$1" export
FILL
PATH=$work/bin:$PATH shoal dev -n 1 -- sh fill.sh "$backup"

tar --owner=0 --group=0 --numeric-owner -czf "$archive" export
