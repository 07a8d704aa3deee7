select distinct on (station_id) *
from {{ ref('station_changes') }}
where changed_at::date <= '{{ var("today") }}'
order by station_id, changed_at desc
