select sum(revenue)
from {{ ref('daily_revenue') }}
having sum(revenue) <> (select sum(revenue) from {{ ref('station_ranking') }})
