models:
  - name: stations
    description: Each station as it is today.
    columns:
      - name: station_id
        description: The number on the station's sign.
        data_tests: [unique, not_null]
  - name: rides
    description: The latest report of each ride.
    columns:
      - name: ride_id
        data_tests: [unique]
      - name: station_id
        description: Where the ride began.
        data_tests:
          - relationships:
              arguments:
                to: ref('stations')
                field: station_id
