SELECT bidder, count(*) AS bid_count, window_start AS start_time, window_end AS end_time
FROM SESSION(nexmark.bid, date_time, INTERVAL '10 seconds', bidder)
GROUP BY bidder, window_start, window_end
