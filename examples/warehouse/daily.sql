-- Loads the files of one day, which run.sh writes in the place of {day}.
-- Each MERGE gives the same table when it is repeated, so a load that broke off can simply run again.

MERGE INTO mart.customers c
USING (
    SELECT id, trim(name) AS name, address.city AS city, upper(address.country) AS country
    FROM 'raw/{day}/customers.jsonl'
) n ON c.id = n.id
WHEN MATCHED THEN UPDATE SET *
WHEN NOT MATCHED THEN INSERT *;

-- The export repeats lines, and has orders without a quantity.
MERGE INTO clean.orders o
USING (
    SELECT DISTINCT id, ordered, customer, upper(sku) AS sku, quantity, lower(status) AS status, DATE '{day}' AS loaded
    FROM 'raw/{day}/orders.csv'
    WHERE quantity IS NOT NULL
) n ON o.id = n.id
WHEN MATCHED THEN UPDATE SET *
WHEN NOT MATCHED THEN INSERT *;

MERGE INTO mart.sales s
USING (
    SELECT o.id, o.ordered::DATE AS day, o.customer, o.sku, o.quantity * p.price AS amount, o.status
    FROM clean.orders o JOIN mart.products p ON p.sku = o.sku
    WHERE o.loaded = DATE '{day}'
) n ON s.id = n.id
WHEN MATCHED AND n.status = 'cancelled' THEN DELETE
WHEN MATCHED THEN UPDATE SET *
WHEN NOT MATCHED AND n.status = 'paid' THEN INSERT *;
