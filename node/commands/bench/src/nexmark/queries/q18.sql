SELECT auction, bidder, price, channel, url, date_time, extra
FROM nexmark.bid
QUALIFY row_number() OVER (PARTITION BY bidder, auction ORDER BY date_time DESC, price, extra) <= 1
