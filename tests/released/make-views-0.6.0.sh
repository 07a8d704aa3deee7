#!/usr/bin/env bash
# Makes views-0.6.0.tar.gz: a peer with materialized views of tables whose text columns have stored formats.
# Usage: make-views-0.6.0.sh SHOAL, with the binary of 0.6.0.
set -euo pipefail
shoal=$(realpath "$1") archive=$(realpath "$(dirname "$0")")/views-0.6.0.tar.gz
cd "$(mktemp -d)"
printf 'id;born;kg\n1;31.01.2026;1.250,5\n2;15.02.2025;0,5\n3;01.03.2024;10,25\n' >pets.csv
cat >fill.sql <<SQL
CREATE TABLE s.pets AS FROM 's/pets.csv';
CREATE TABLE s.others AS FROM 's/pets.csv';
CREATE SOURCE s.meals (id BIGINT, n BIGINT);
INSERT INTO s.meals VALUES (1, 10), (2, 20);
CREATE MATERIALIZED VIEW s.joined AS SELECT n, born FROM s.meals JOIN s.pets USING (id);
CREATE MATERIALIZED VIEW s.grouped AS SELECT born, sum(n) AS n FROM s.meals JOIN s.pets USING (id) GROUP BY born;
CREATE MATERIALIZED VIEW s.of_file AS SELECT n, born FROM s.meals JOIN 's/pets.csv' USING (id);
CREATE MATERIALIZED VIEW s.weighed AS SELECT id % 2 AS odd, sum(kg) AS kg FROM s.meals JOIN s.others USING (id) GROUP BY 1;
CREATE MATERIALIZED VIEW s.cut AS SELECT n, left(born, 2) AS day FROM s.meals JOIN s.others USING (id);
CREATE MATERIALIZED VIEW s.renamed AS SELECT n, born AS since FROM s.meals JOIN s.others USING (id);
SQL
SHOAL_SECRET="a secret that only the tests know" "$shoal" dev -n 1 --dir mesh -- \
  sh -c '"$0" put pets.csv s/pets.csv && "$0" sql -f fill.sql && sleep 10' "$shoal"
tar --owner=0 --group=0 --numeric-owner --exclude=log --exclude=lock --exclude=spill --exclude=ballast -C mesh \
  -czf "$archive" peer-1
