-- log: like
SELECT count(*) AS n FROM hits WHERE url LIKE '%google%';

-- log: distinct
SELECT count(DISTINCT user_id) AS users FROM hits;

-- log: distinct-by-group
SELECT country, count(DISTINCT user_id) AS users, count(*) AS n, avg(ms) AS ms FROM hits GROUP BY country;

-- log: top-urls
SELECT url, count(*) AS n FROM hits GROUP BY url ORDER BY n DESC, url LIMIT 10;

-- log: top-phrases
SELECT phrase, count(*) AS n FROM hits WHERE phrase <> '' GROUP BY phrase ORDER BY n DESC, phrase LIMIT 10;

-- log: order-limit
SELECT * FROM hits ORDER BY ms DESC, id LIMIT 10;

-- log: rare-like
SELECT * FROM hits WHERE url LIKE '%site424.%google%' ORDER BY ts LIMIT 10;

-- log: one-day
SELECT count(*) AS n, sum(bytes) AS bytes, avg(ms) AS ms
FROM hits WHERE ts >= TIMESTAMP '2026-01-01 06:00:00' AND ts < TIMESTAMP '2026-01-02 06:00:00';

-- log: one-user
SELECT id, ts, url, phrase FROM hits WHERE user_id = 424;

-- log: errors-by-hour
SELECT date_trunc('hour', ts) AS hour_start, count(*) AS n, sum(bytes) AS bytes, avg(length(url)) AS letters
FROM hits WHERE status >= 400 GROUP BY 1;

-- window: lag
SELECT count(*) AS n, sum(abs(bytes - previous)) AS change
FROM (SELECT bytes, lag(bytes) OVER (PARTITION BY user_id ORDER BY ts) AS previous FROM hits) AS lagged;

-- window: moving-average
SELECT max(mean) AS highest, avg(mean) AS mean
FROM (SELECT avg(ms) OVER (ORDER BY ts ROWS BETWEEN 99 PRECEDING AND CURRENT ROW) AS mean FROM hits) AS moving;

-- window: running-sum
SELECT country, avg(so_far) AS so_far
FROM (SELECT country, sum(bytes) OVER (PARTITION BY country ORDER BY ts) AS so_far FROM hits) AS running
GROUP BY country;

-- join: small-side
SELECT tier, count(*) AS n, sum(bytes) AS bytes FROM hits JOIN users ON hits.user_id = users.user_id GROUP BY tier;

-- join: hot-key
SELECT country, count(*) AS n, sum(amount) AS amount
FROM clicks JOIN hits ON clicks.hit_id = hits.id GROUP BY country;

-- join: outer
SELECT age, count(*) AS n, count(id) AS errors
FROM users
LEFT JOIN (SELECT id, user_id FROM hits WHERE status >= 304) AS bad
ON users.user_id = bad.user_id GROUP BY age;

-- text-file: json
SELECT country, count(*) AS n, sum(bytes) AS bytes FROM hits_json WHERE status = 200 GROUP BY country;
