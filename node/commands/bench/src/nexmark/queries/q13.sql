SELECT bid.auction, bid.bidder, bid.price, bid.date_time, side.value
FROM nexmark.bid
JOIN nexmark.side_input AS side ON bid.auction % 10000 = side.key
