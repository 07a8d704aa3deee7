snapshots:
  - name: station_history
    relation: ref('stations')
    config:
      unique_key: station_id
      strategy: timestamp
      updated_at: changed_at
