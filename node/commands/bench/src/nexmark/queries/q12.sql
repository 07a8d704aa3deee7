SELECT bidder, count(*) AS bid_count, window_start AS start_time, window_end AS end_time
FROM TUMBLE(nexmark.bid, _at, INTERVAL '10 seconds')
GROUP BY bidder, window_start, window_end
