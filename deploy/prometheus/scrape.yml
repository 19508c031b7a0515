# A piece of prometheus.yml. listen.http has to be reachable from Prometheus; it is 127.0.0.1:9652 unless configured.
rule_files:
  - flotilla-alerts.yml
scrape_configs:
  - job_name: flotilla
    scrape_interval: 15s
    static_configs:
      - targets: ["node1:9652", "node2:9652", "node3:9652"]
  # Only with Kafka gateways. The address is their metrics.listen.
  - job_name: flotilla-gateway
    scrape_interval: 15s
    static_configs:
      - targets: ["gateway1:9654", "gateway2:9654"]
  # Only with mirrors. The address is their --metrics-listen.
  - job_name: flotilla-mirror
    scrape_interval: 15s
    static_configs:
      - targets: ["mirror1:9655"]
