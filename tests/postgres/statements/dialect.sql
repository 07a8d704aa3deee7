-- Queries that give PostgreSQL's names and texts, one on each line.

-- Names
SELECT 1, 2, 'a', 1 + 1, 1 AS Big, 1 AS "Big", 1::int8, DATE '2026-01-01', CASE WHEN true THEN 1 END, (SELECT 1 AS x)
SELECT count(*), count(price), SUM(id), max(id)::text, trim(min(title)), EXISTS (SELECT 1) FROM museum.works
SELECT id, id::text, (id), * FROM museum.works ORDER BY 1
SELECT a.id, b.id, a.* FROM museum.works a JOIN museum.works b ON a.id = b.id + 1 ORDER BY a.id
SELECT shoal.museum.works.id, museum.works.title, works.price FROM "shoal"."museum"."works" ORDER BY 1
SELECT shoal.museum.shown.id, museum.shown.title FROM museum.shown ORDER BY museum.shown.id
SELECT DISTINCT bought::date, id::text FROM museum.works ORDER BY bought::date, id::text
SELECT bought::text, count(*) FROM museum.works GROUP BY bought::text HAVING count(*) > 0 ORDER BY count(*), 1
SELECT id::text, 1 AS one, 1.5 AS more FROM museum.works WHERE id < 10 GROUP BY id, 2, 3 ORDER BY id
SELECT current_user, session_user, user, current_database(), current_catalog, current_schema, current_schemas(true)

-- Numbers
SELECT 7 / 2, -7 / 2, 7 % 2, 0.1 + 0.2, 1.50, 3 * 1.10, 1.50::numeric, '12'::numeric, 5::numeric, 2 ^ 3
SELECT pg_typeof(1), pg_typeof(1.5), pg_typeof(3000000000), pg_typeof(1::float), pg_typeof(1::float(10)), pg_typeof(now())
SELECT pg_typeof(count(*)), pg_typeof(sum(id)), pg_typeof(row_number() OVER ()) FROM museum.works
SELECT price::numeric, id::numeric, id * 1.1, price * 1.19, round(weight::numeric, 1), weight * 1.5 FROM museum.works ORDER BY id
SELECT round(avg(price), 2), round(100.0 * count(price) / count(*), 2)::float, percentile_cont(0.5) WITHIN GROUP (ORDER BY id) FROM museum.works
SELECT (sum(n) / 2)::float, sum(id + 1) / 2, sum(flag) / 3, sum(1) / 2 FROM (SELECT id, count(*) AS n, CASE WHEN id > 1 THEN 1 ELSE 0 END AS flag FROM museum.works GROUP BY 1) t
SELECT id % 2, sum(id::bigint), (sum(count(*)) OVER () / 2)::float FROM museum.works GROUP BY 1 HAVING sum(id::bigint) > 1 ORDER BY id % 2, sum(id::bigint) LIMIT 1 + 1
SELECT extract(year FROM bought), (extract(month FROM bought) / 2)::float, date_part('month', bought) / 2, (round(id) / 2)::float, weight / 2.0, coalesce(weight, 0.5) FROM museum.works ORDER BY id
SELECT x * 3, CASE WHEN x > 2 THEN 1.10 ELSE 0.10 END * 3, round(1.005, 2) FROM (VALUES (1.10), (12.20)) t (x) ORDER BY 1
SELECT lag(id, 2 - 1) OVER (ORDER BY id), tags[id + 0], bought::date - 1, bought + INTERVAL '1 day' * 2, INTERVAL '1 hour' / 2, bought - extract(dow FROM bought) * INTERVAL '1 day' FROM museum.works ORDER BY id
SELECT CASE WHEN id = 3 THEN 0.0 ELSE weight * 1e-20 END, greatest(weight, price), coalesce(price, 0) = 10.5 FROM museum.works ORDER BY id
SELECT price FROM museum.works ORDER BY price DESC
WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 3) SELECT * FROM r ORDER BY 1
SELECT 1 AS n UNION ALL SELECT 3000000000 ORDER BY 1
SELECT round(2.01 / 2, 2), (2.01 / 2)::numeric(5, 2), trunc(0.58 / 2, 2), round(100.0 * id / 4, 1)::text, round(price, 4), round(id, 2), trunc(price, 1) FROM museum.works ORDER BY id
SELECT weight::numeric, weight::numeric::text, weight::real::numeric || '', round((weight / 3)::numeric, 12), concat(1.50) FROM museum.works ORDER BY id
SELECT round(avg(id), 2), percentile_cont(0.125) WITHIN GROUP (ORDER BY price), mode() WITHIN GROUP (ORDER BY id % 2), sum(bought::date - DATE '2026-01-01') / 5 FROM museum.works
SELECT CASE WHEN id > 1 THEN id ELSE '10' END, id + '1', price * '1.5', coalesce(is_shown, 'f'), price ISNULL, (title, price) IS NULL, (title, price) IS NOT NULL FROM museum.works ORDER BY 1
SELECT 2.5::int, round(abs(-2.5))::int, round(2.5::float8), (-3.5)::real::int, round(2500 / 1e3)::int, round(extract(epoch FROM INTERVAL '150 seconds') / 60)::int, 16777216::real + 1, 0.1::real * 0.1::real, 1e3, 'NaN'::float8 / 2
SELECT id FROM museum.works WHERE weight <> 2 AND 1 / (weight - 2) < 0 AND ln(2 - weight) > 0
SELECT (SELECT sum(x) / 2 FROM (VALUES (1), (2)) t (x)), (SELECT sum(x) / 2 FROM generate_series(1, 2) x), (SELECT sum(x) / 2 FROM unnest(ARRAY[1, 2]) x), (SELECT sum(x) / 2 FROM (SELECT generate_series(1, 2) AS x) t)
WITH v (x) AS (VALUES (9007199254740993), (9007199254740993)) SELECT avg(x)::bigint FROM v
SELECT 3.7e-11::float8::numeric, (1 / 3::float8)::numeric, round((1e-9 / 3::float8)::numeric * 1000000000, 3), round('0.123456789012345'::text::numeric, 2)

-- Texts
SELECT substring('abc' FROM 'a|ab'), regexp_replace('https://a|', '(?:http|https)|[|]', ''), regexp_match('a 1.5', '(a) (\d+|\d+\.\d+)'), 'a '::char(5) = 'a', to_char(DATE '2026-05-01', 'DD Month "Day" FMDay DAY')
SELECT '{"b":1,"a":{"c":[1,2]}}'::jsonb, '{"b":1,  "a":2}'::json, jsonb_build_object('b', 1, 'a', 2), '{a0ee-bc99-9c0b-4ef8-bb6d-6bb9-bd38-0a11}'::uuid = 'A0EEBC999C0B4EF8BB6D6BB9BD380A11'
SELECT $$it's$$, $x$a$$b$x$, E'a\tb\\', 'a\tb', U&'\00e9', 'abcdef'::varchar(3), 'ab'::char, 'ab'::name, '\x00ff'::bytea
SELECT 'abc' ~ 'b', 'abc' !~* 'B', 'abc' OPERATOR(pg_catalog.~) '^a' COLLATE pg_catalog.default, 'a' < 'B' COLLATE "C"
SELECT bought::text, weight::text, tags::text, is_shown::text, title || bought || weight, concat(is_shown, bought) FROM museum.works ORDER BY id
SELECT 1e20::float8::text, 1.5e-7::float8::text, '-inf'::float8::text, 1.50::text, TIME '10:00:00.5'::text, TIMESTAMPTZ '2026-01-01 10:00:00.25+02'::text
SELECT (INTERVAL '14 months 1 day 90 minutes')::text, (INTERVAL '-1 day 1.5 seconds')::text, (TIMESTAMP '2026-01-03 01:00:00' - TIMESTAMP '2026-01-01')::text
SELECT format('%s, %I, %L, %L, %1$s%%', 1, 'A b', 'it''s', NULL), quote_ident('user'), quote_ident('a1'), quote_literal('a'), parse_ident('A."B.c"')
SELECT substring('foobar' FROM 'o.b'), substring('foobar' FROM 'o(.)b'), substring('foobar' FROM 2 FOR 3), pg_catalog.upper('a')::pg_catalog.text
SELECT 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'::uuid, '{"a": {"b": 2}}'::jsonb -> 'a' ->> 'b', pg_size_pretty(123456789::bigint)
SELECT id FROM museum.works WHERE is_shown = 't' AND id = '1' AND title <> 't'
SELECT E'a\nb' ~ 'a.b', regexp_replace(E'a\nb', 'a.*', ''), 'a b' ~ '\yb', 'a b' ~ '\bb', regexp_replace('ab b', '\mb', '_'), regexp_match('b', '(a)?(b)'), regexp_match('c', '(a)?(b)'), regexp_substr('abb', 'b+')
SELECT title LIKE ANY (ARRAY['D%', 'x']), title NOT ILIKE ALL ('{d%,x}'), trim(BOTH FROM title), encode(title::bytea, 'base64'), encode(repeat(title, 30)::bytea, 'base64') FROM museum.works ORDER BY id
SELECT string_agg(DISTINCT x, ','), array_agg(DISTINCT x), string_agg(DISTINCT length(x)::text, '') FROM (VALUES ('cc'), ('a'), (NULL), ('b'), ('a')) t (x)
SELECT j#>>'{a,1}', j #>> ARRAY['a', '0']::text[], jsonb_extract_path_text(j, 'a', '0'), jsonb_typeof(j), jsonb_typeof(j -> 'b'), jsonb_array_length(j -> 'a'), jsonb_object_keys(j) FROM (SELECT '{"a": [5, 6], "b": -1}'::jsonb AS j) t

-- Times
SELECT DATE '2026-01-31' + INTERVAL '1 month', DATE '2026-01-31' + 1, date_part('second', TIMESTAMP '2026-01-01 00:00:01.5')
SELECT '2026-01-01 10:00:00'::timestamp without time zone, to_timestamp(86400.5), timezone('Europe/Berlin', TIMESTAMPTZ '2026-01-01 10:00:00Z')
SELECT TIMESTAMP '2026-01-01 10:00+2', '2026-01-01 10:00:01.5-3'::timestamptz, INTERVAL '1:30', '2 days -00:00:01.5'::interval
SELECT day::date FROM generate_series('2026-01-01'::date, '2026-01-03'::date, '1 day') day
SELECT * FROM generate_series(DATE '2026-01-31', DATE '2026-04-01', INTERVAL '1 month')
SELECT generate_series(min(bought::date), min(bought::date) + 1, '12 hours') FROM museum.works
SELECT t::date, t::timestamp, t::timestamptz FROM (VALUES ('2026-01-01 23:00:00-05'), ('2026-1-2'), ('1/2/2026 12:05 AM'), ('2026/01/02 3:04 Asia/Tokyo'), ('epoch')) v (t)
SELECT t::interval, '90'::interval FROM (VALUES ('90'), ('1 month - 1 day'), ('2h30m'), ('P1M2DT3M'), ('1 day 2:00 ago'), ('3 4:05:06'), ('1:02.5')) v (t)
SELECT bought > '2026-01-02 04:00+02', bought BETWEEN '2026-01-02 04:00+02' AND '2027-01-01', bought IN ('2026-02-01 00:00-03'), bought + '1 day', bought - '2026-01-01' > '30:00:00', bought::date - '2026-01-01' FROM museum.works ORDER BY id
SELECT (bought AT TIME ZONE 'asia/tokyo')::date, timezone('PST', bought)::text, bought::date AT TIME ZONE '+02:00', '2026-07-01 10:00' AT TIME ZONE 'CET', bought AT TIME ZONE 'utc' AT TIME ZONE '-3' FROM museum.works ORDER BY id
SELECT bought::timestamp(0), date_trunc('month', bought::date), date_trunc('day', bought, 'America/Denver'), age(bought, '2000-02-29 12:00:00'), age(DATE '2025-03-31', bought), make_interval(1, days => id, mins => 5) FROM museum.works ORDER BY id
SELECT '2026-01-01 10:00:00.77'::timestamp(1), '1999-01-01 10:00:00.5'::timestamptz(0), '10:00:00.7777'::time(3), extract(epoch FROM TIMESTAMP '2026-01-01 00:00:00.5')

-- Arrays and sets
SELECT tags[-1], tags[id - 2], tags[-1:1], tags[2:-1], ARRAY[1] || NULL, ARRAY[1, NULL] @> ARRAY[NULL::int], ARRAY[NULL::int] && ARRAY[NULL::int] FROM museum.works ORDER BY id
SELECT '{a,"b c",NULL}'::text[], '{1,2}'::int[], '{}'::int[], 2 = ANY('{1,2}'), 3 <> ALL('{1,NULL}'), 1 = ANY('{}')
SELECT array_length(tags, 1), array_lower(tags, 1), cardinality(tags), tags = '{}', tags @> '{oil}', 'oil' = ANY(tags) FROM museum.works ORDER BY id
SELECT array_remove(ARRAY[1, 2, 1], 1), array_remove(ARRAY[1, NULL], NULL), array_replace(ARRAY[1, 1], 1, 2), '{"a": [5]}'::json #>> '{a,0}'
SELECT ARRAY(SELECT id FROM museum.works ORDER BY id DESC), ARRAY(SELECT id FROM museum.works WHERE id < 0)
SELECT unnest(tags), generate_subscripts(tags, 1) FROM museum.works ORDER BY 2
SELECT generate_series(1, 2), s, * FROM generate_series(1, 2::int) s, unnest(ARRAY['a']), generate_series(5, 5) t ORDER BY 1, 2
WITH w AS MATERIALIZED (SELECT * FROM generate_series(1, 2)) SELECT generate_series FROM w
SELECT tags && '{oil,x}', tags@>'{oil}' FROM museum.works ORDER BY id

-- The catalogue
SELECT character_set_name FROM information_schema.character_sets
SELECT 'Museum.Works'::regclass, 'pg_class'::regclass::oid, to_regclass('nothing'), 'int4'::regtype, 1009::regtype::text, 'museum'::regnamespace
SELECT attrelid::regclass, attname, atttypid::regtype, col_description(attrelid, attnum) FROM pg_attribute WHERE attrelid = 'museum.works'::regclass AND attnum > 0 ORDER BY attnum
SELECT obj_description('museum.works'::regclass, 'pg_class'), has_table_privilege('museum.works', 'insert'), has_schema_privilege('museum', 'create')
SELECT table_name, column_name, data_type, udt_name, is_nullable, numeric_precision, numeric_scale, character_maximum_length FROM information_schema.columns WHERE table_schema = 'museum' ORDER BY 1, ordinal_position
SELECT table_catalog, table_name, table_type FROM shoal.information_schema.tables WHERE table_schema = 'museum' ORDER BY 2
SELECT c.relname, count(a.attnum) FROM pg_class c LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND c.relname = 'shown' WHERE c.relnamespace = 'museum'::regnamespace GROUP BY 1 ORDER BY 1
SELECT relname FROM pg_class WHERE relname = 'works' OR relname = 'shown' ORDER BY 1
SELECT count(*), (SELECT count(*) FROM pg_policy), NOT EXISTS (SELECT 1 FROM pg_policy) FROM pg_inherits
WITH pg_policy AS (SELECT 1 AS n) SELECT n FROM pg_policy
