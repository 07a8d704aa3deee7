-- Like q20, with the bids of an auction's first ten seconds.
SELECT bid.auction, bid.bidder, bid.price, bid.date_time, auction.item_name, auction.seller
FROM nexmark.bid
JOIN nexmark.auction ON bid.auction = auction.id
  AND bid.date_time BETWEEN auction.date_time AND auction.date_time + INTERVAL '10 seconds'
WHERE auction.category = 10
EMIT ON WINDOW CLOSE
