-- group-by: sum-by-text
SELECT id1, sum(v1) AS v1 FROM facts GROUP BY id1;

-- group-by: two-texts
SELECT id1, id2, sum(v1) AS v1 FROM facts GROUP BY id1, id2;

-- group-by: many-texts
SELECT id3, sum(v1) AS v1, avg(v3) AS v3 FROM facts GROUP BY id3;

-- group-by: means
SELECT id4, avg(v1) AS v1, avg(v2) AS v2, avg(v3) AS v3 FROM facts GROUP BY id4;

-- group-by: many-numbers
SELECT id6, sum(v1) AS v1, sum(v2) AS v2, sum(v3) AS v3 FROM facts GROUP BY id6;

-- group-by: median
SELECT id4, id5, median(v3) AS median_v3, stddev(v3) AS sd_v3 FROM facts GROUP BY id4, id5;

-- group-by: top-two
SELECT id6, v3
FROM (SELECT id6, v3, row_number() OVER (PARTITION BY id6 ORDER BY v3 DESC) AS place FROM facts) AS ranked
WHERE place <= 2;

-- group-by: correlation
SELECT id2, id4, power(corr(v1, v2), 2) AS r2 FROM facts GROUP BY id2, id4;

-- group-by: six-keys
SELECT count(*) AS n, max(v3) AS v3, max(n) AS most
FROM (SELECT sum(v3) AS v3, count(*) AS n FROM facts GROUP BY id1, id2, id3, id4, id5, id6) AS grouped;

-- window: rank
SELECT avg(place) AS place FROM (SELECT rank() OVER (PARTITION BY id1 ORDER BY v3) AS place FROM facts) AS ranked;

-- text-file: csv
SELECT id1, sum(v1) AS v1, avg(v3) AS v3 FROM facts_csv GROUP BY id1;

-- export: all-rows
SELECT * FROM facts;
