# Scrapes the three nodes of `millrace dev-cluster`. For another cluster, list the
# millrace.metrics.listener of every node. Give each cluster a job of its own.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: millrace
    static_configs:
      - targets: ["127.0.0.1:9142", "127.0.0.1:9143", "127.0.0.1:9144"]
