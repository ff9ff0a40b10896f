# Scrapes every server, with the token of a `reader`. For servers without TLS, remove `scheme` and `tls_config`.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - /etc/prometheus/alerts.yml

scrape_configs:
  - job_name: cairn
    scheme: https
    tls_config: { ca_file: /etc/cairn/ca.crt }
    authorization: { credentials_file: /etc/prometheus/cairn-token }
    static_configs:
      - targets: ["a.cairn.example.com:9000", "b.cairn.example.com:9000"]
