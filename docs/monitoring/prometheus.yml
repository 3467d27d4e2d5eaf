# A Prometheus configuration. Give each cluster its own job, because the alerts and the Grafana
# dashboard tell clusters apart by job. /metrics needs no login.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: capstan
    static_configs:
      - targets: ["10.0.0.1:2379", "10.0.0.2:2379", "10.0.0.3:2379"]
    # If the client port uses TLS:
    # scheme: https
    # tls_config:
    #   ca_file: /etc/prometheus/capstan-ca.pem
