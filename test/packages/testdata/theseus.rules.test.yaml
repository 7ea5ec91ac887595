# Unit tests of the certificate alerts, for `promtool test rules`. The clock starts at 0.
rule_files: [../../../packaging/prometheus/theseus.rules.yaml]
tests:
  - name: certificates with 30 days, 10 days and one day left, an expired one, and one that is replaced
    interval: 1m
    input_series:
      - {series: 'theseus_certificate_expiry_timestamp_seconds{instance="fine"}', values: 2592000x60}
      - {series: 'theseus_certificate_expiry_timestamp_seconds{instance="soon"}', values: 864000x60}
      - {series: 'theseus_certificate_expiry_timestamp_seconds{instance="tomorrow"}', values: 86400x60}
      - {series: 'theseus_certificate_expiry_timestamp_seconds{instance="expired"}', values: 60x60}
      - {series: 'theseus_certificate_expiry_timestamp_seconds{instance="replaced"}', values: 86400x30 31536000x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="theseusCertificateExpiring",instance="soon"}', value: 1}
          - {labels: '{alertname="theseusCertificateAboutToExpire",instance="tomorrow"}', value: 1}
          - {labels: '{alertname="theseusCertificateAboutToExpire",instance="expired"}', value: 1}
