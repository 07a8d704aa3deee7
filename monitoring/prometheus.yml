# Reads the peers of one machine, which runs this Prometheus as well.
global:
  scrape_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: shoal
    static_configs:
      - targets: ["127.0.0.1:7480"]
    # Under another account than the peer's, Prometheus needs a key: shoal key new prometheus --read-only
    # authorization: {credentials_file: /etc/prometheus/shoal.key}
