select *, row_number() over (partition by ride_id order by reported_on desc) = 1 as is_latest
from {{ ref('ride_reports') }}
where reported_on <= '{{ var("today") }}'
