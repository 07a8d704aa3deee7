SELECT * FROM mart.revenue ORDER BY ALL;

-- The sales as they were known after the first day.
SELECT id, amount FROM mart.sales VERSION AS OF 1 ORDER BY id;
