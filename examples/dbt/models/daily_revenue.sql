{{ config(materialized='incremental', incremental_strategy='merge', unique_key='day') }}

select day, count(*) as rides, sum(fare) as revenue, round(sum(fare) * 0.19, 2) as tax
from {{ ref('rides') }}
group by day
