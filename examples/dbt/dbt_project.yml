# A bicycle rental in dbt: seeds, views, tables, incremental models, a snapshot and tests.
# See docs/guides/postgres/dbt.md.
#
#   shoal dev -n 3 --postgres -- sh -c 'dbt build && dbt build --vars "today: 2026-05-03"'
name: rentals
profile: rentals

vars:
  # The models see what was known on this day.
  today: 2026-05-02

flags:
  send_anonymous_usage_stats: false

seeds:
  rentals:
    ride_reports:
      +column_types:
        fare: numeric(8, 2)

models:
  rentals:
    +persist_docs:
      relation: true
      columns: true
