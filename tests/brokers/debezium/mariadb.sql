-- What MariaDB 10.11 ran while Debezium 3.2 wrote mariadb.jsonl.gz. Its snapshot was taken at the empty line.
CREATE TABLE t (id int PRIMARY KEY, city varchar(9) DEFAULT 'Oslo', born datetime, seen datetime(6), zoned timestamp NULL, opens time, lasts time, since year, yes boolean, flags bit(12), big bigint unsigned, price decimal(9, 2), ratio float, kind enum('a', 'b'), doc json, photo blob);
INSERT INTO t VALUES (1, 'Rome', '1965-02-03 04:05:06', '1970-01-15 00:00:00', '2026-01-31 10:00:00', '00:01:00', '-100:30:00', 1999, true, 258, 7, -12.50, 0.1, 'b', '{"a": [1]}', x'00ff');

INSERT INTO t SELECT 2, city, born, seen, zoned, opens, lasts, since, yes, flags, big, price, ratio, kind, doc, photo FROM t;
INSERT INTO t (id, city, born, seen, big) VALUES (3, NULL, '9999-12-31 23:59:59', '1000-01-01', 18446744073709551615), (4, 'Riga', '0000-00-00', NULL, NULL), (5, 'Kyiv', NULL, NULL, NULL);
UPDATE t SET id = 40 WHERE id = 4;
UPDATE t SET opens = '25:00:00' WHERE id = 5;
INSERT INTO t (id, city) VALUES (9, 'Doha');
