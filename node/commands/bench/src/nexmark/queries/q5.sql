WITH counts AS (
  SELECT auction, count(*) AS num, window_start, window_end
  FROM HOP(nexmark.bid, date_time, INTERVAL '2 seconds', INTERVAL '10 seconds')
  GROUP BY auction, window_start, window_end
)
SELECT counts.auction, counts.num
FROM counts
JOIN (SELECT max(num) AS num, window_end FROM counts GROUP BY window_end) AS hottest
  ON counts.window_end = hottest.window_end AND counts.num >= hottest.num
