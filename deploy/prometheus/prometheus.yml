# Scrapes the nodes of one network. Paths are relative to this file. See docs/src/operate/monitoring.md.
global:
  scrape_interval: 15s
  scrape_timeout: 10s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: synod
    scheme: https
    metrics_path: /node/metrics
    tls_config:
      # From `synod identity new --monitor`.
      cert_file: monitor.crt
      key_file: monitor.key
      ca_file: service.crt
      # Every node's certificate has this name.
      server_name: governance.synod.internal
    static_configs:
      # The client addresses of all nodes.
      - targets: ["10.0.0.7:7000", "10.0.0.8:7000", "10.0.0.9:7000"]

  # Remove this job if you do not run `synod backup --every`.
  - job_name: synod-backup
    static_configs:
      # The value of --metrics.
      - targets: ["127.0.0.1:7002"]
