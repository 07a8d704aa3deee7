-- Like q18, with the first bid in place of the last.
SELECT auction, bidder, date_time
FROM nexmark.bid
QUALIFY row_number() OVER (PARTITION BY bidder, auction ORDER BY _at, date_time) = 1
