#!/usr/bin/env bash
# Makes formats-0.6.0.tar.gz: tables and a Parquet file whose text columns have stored formats.
# Usage: make-formats-0.6.0.sh SHOAL, with the binary of 0.6.0.
set -euo pipefail
shoal=$(realpath "$1") archive=$(realpath "$(dirname "$0")")/formats-0.6.0.tar.gz
cd "$(mktemp -d)"
cat >orders.csv <<CSV
id;day;kg;n;sent;either
1;01/20/2026;1.250,125;9;2026-01-05T10:00:00+02:00;01/02/2026
2;12/01/2025;2,375;NA;2026-01-05T09:00:00Z;03/04/2026
3;1/20/2026;0,5;100;2026-01-04T23:00:00-05:00;05/06/2026
CSV
"$shoal" sql --local "
  CREATE TABLE s.orders AS FROM 'orders.csv';
  CREATE TABLE s.misfit AS FROM 'orders.csv';
  INSERT INTO s.misfit (id, day, n) VALUES (4, 'open', '2.5');
  COPY (FROM 'orders.csv') TO 's/orders.parquet'"
tar -czf "$archive" --owner 0 --group 0 s
