{{ config(materialized='table') }}

select
    s.name,
    count(r.ride_id) as rides,
    coalesce(sum(r.fare), 0) as revenue,
    rank() over (order by sum(r.fare) desc nulls last) as place
from {{ ref('stations') }} s
left join {{ ref('rides') }} r using (station_id)
group by s.name
