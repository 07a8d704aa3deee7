-- What PostgreSQL 15 ran while Debezium 3.7 wrote events.jsonl.gz. Its snapshot was taken at the empty line.
CREATE TABLE t (id bigint PRIMARY KEY, city text NOT NULL, born date, seen timestamp, short timestamp(3), zoned timestamptz, opens time, price numeric(9, 2), free numeric, ratio float8, photo bytea, days date[], notes text);
ALTER TABLE t ALTER notes SET STORAGE EXTERNAL;
INSERT INTO t VALUES (1, 'Oslo', '1960-02-03', '2026-01-31 10:00:00.123456', '2026-01-31 10:00:00.123', '2026-01-31 12:00:00+02', '00:01:00', -12.50, 3.14159, 'Infinity', '\x00ff', '{2026-01-31}', 'a');

INSERT INTO t (id, city, notes) VALUES (2, 'Rome', NULL), (3, 'Bern', NULL), (4, 'Riga', repeat('x', 3000)), (5, 'Kyiv', repeat('y', 3000));
DELETE FROM t WHERE id = 2;
UPDATE t SET id = 30 WHERE id = 3;
UPDATE t SET city = 'Baku' WHERE id = 4;
ALTER TABLE t REPLICA IDENTITY FULL;
UPDATE t SET city = 'Lviv' WHERE id = 5;
TRUNCATE t;
INSERT INTO t (id, city) VALUES (9, 'Doha');
