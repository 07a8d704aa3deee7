-- The events of Nexmark, with the fields that the crate nexmark generates.
CREATE SOURCE nexmark.person (
  id BIGINT, name VARCHAR, email_address VARCHAR, credit_card VARCHAR, city VARCHAR, state VARCHAR,
  date_time TIMESTAMP, extra VARCHAR,
  WATERMARK FOR date_time AS date_time - INTERVAL '4 seconds'
);

CREATE SOURCE nexmark.auction (
  id BIGINT, item_name VARCHAR, description VARCHAR, initial_bid BIGINT, reserve BIGINT,
  date_time TIMESTAMP, expires TIMESTAMP, seller BIGINT, category BIGINT, extra VARCHAR,
  WATERMARK FOR date_time AS date_time - INTERVAL '4 seconds'
);

CREATE SOURCE nexmark.bid (
  auction BIGINT, bidder BIGINT, price BIGINT, channel VARCHAR, url VARCHAR, date_time TIMESTAMP, extra VARCHAR,
  WATERMARK FOR date_time AS date_time - INTERVAL '4 seconds'
);

-- The table that q13 joins.
CREATE TABLE nexmark.side_input AS SELECT n AS key, CAST(n AS VARCHAR) AS value FROM range(10000) AS numbers (n);
