SELECT people.id, people.name, people.window_start AS start_time
FROM (
  SELECT id, name, window_start, window_end
  FROM TUMBLE(nexmark.person, date_time, INTERVAL '10 seconds')
  GROUP BY id, name, window_start, window_end
) AS people
JOIN (
  SELECT seller, window_start, window_end
  FROM TUMBLE(nexmark.auction, date_time, INTERVAL '10 seconds')
  GROUP BY seller, window_start, window_end
) AS sellers ON people.id = sellers.seller AND people.window_end = sellers.window_end
