-- A later report replaces a ride: dbt deletes and inserts in one transaction.
{{ config(materialized='incremental', unique_key='ride_id') }}

select
    ride_id,
    station_id,
    began_at::date as day,
    extract(epoch from ended_at - began_at)::int / 60 as minutes,
    fare,
    reported_on
from {{ ref('reports') }}
where is_latest
{% if is_incremental() %}
    and reported_on > (select max(reported_on) from {{ this }})
{% endif %}
