-- A name for a raw file and the way to read it.
CREATE EXTERNAL TABLE raw.products STORED AS CSV LOCATION 'raw/products.csv' OPTIONS (delim => ';');

-- The latest state of each order, with exact types.
CREATE TABLE clean.orders (
    id BIGINT NOT NULL,
    ordered TIMESTAMP NOT NULL,
    customer BIGINT NOT NULL,
    sku VARCHAR NOT NULL,
    quantity INTEGER NOT NULL,
    status VARCHAR COMMENT 'paid or cancelled',
    loaded DATE COMMENT 'the day of the file that last changed it'
);

-- The star: two dimensions around one table of facts.
CREATE TABLE mart.products AS
SELECT sku, name, lower(category) AS category, price::DECIMAL(8, 2) AS price FROM raw.products;

CREATE TABLE mart.customers (id BIGINT NOT NULL, name VARCHAR, city VARCHAR, country VARCHAR);

CREATE TABLE mart.sales (id BIGINT NOT NULL, day DATE, customer BIGINT, sku VARCHAR, amount DECIMAL(12, 2))
PARTITIONED BY (day) COMMENT 'one row for each paid order';

CREATE VIEW mart.revenue AS
SELECT c.country, p.category, sum(s.amount) AS revenue
FROM mart.sales s JOIN mart.customers c ON c.id = s.customer JOIN mart.products p ON p.sku = s.sku
GROUP BY ALL;
