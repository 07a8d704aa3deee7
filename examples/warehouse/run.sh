#!/bin/sh
set -e
shoal sql -f model.sql >&2
for day in $(cd raw && echo 2*); do
  sed "s/{day}/$day/g" daily.sql | shoal sql >&2
done
shoal sql -f report.sql --format csv
