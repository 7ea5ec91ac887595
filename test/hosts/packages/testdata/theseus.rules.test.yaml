# Unit tests of the certificate, standby and network alerts, for `promtool test rules`. The clock starts at 0.
rule_files: [../../../../packaging/prometheus/theseus.rules.yaml]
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
  - name: a standby that keeps up, one whose disk has stalled, and a voter whose disk has stalled
    interval: 1m
    input_series:
      - {series: 'etcd_server_proposals_committed_total{job="a",instance="leader"}', values: 1000+1000x20}
      - {series: 'etcd_server_proposals_applied_total{job="a",instance="near"}', values: 900+1000x20}
      - {series: 'etcd_server_proposals_applied_total{job="a",instance="stuck"}', values: 900x20}
      - {series: 'etcd_server_proposals_applied_total{job="a",instance="voter"}', values: 900x20}
      - {series: 'etcd_server_is_learner{job="a",instance="near"}', values: 1x20}
      - {series: 'etcd_server_is_learner{job="a",instance="stuck"}', values: 1x20}
      - {series: 'etcd_server_is_learner{job="a",instance="voter"}', values: 0x20}
      - {series: 'theseus_server_disk_stalled{job="a",instance="stuck"}', values: 1x20}
      - {series: 'theseus_server_disk_stalled{job="a",instance="voter"}', values: 1x20}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="theseusStandbyBehind",instance="stuck"}', value: 1}
          - {labels: '{alertname="theseusDiskStalled",instance="voter"}', value: 1}
  - name: a follower without entries, a leader that gave way between two scrapes, and a member without descriptors
    interval: 1m
    input_series:
      - {series: 'theseus_server_replication_stalled{instance="follower"}', values: 0x5 1x5}
      - {series: 'theseus_server_replication_stalled{instance="leader"}', values: 0x10}
      - {series: 'theseus_server_replication_stalled{instance="fine"}', values: 1 0x10}
      - {series: 'theseus_server_replication_handovers_total{instance="leader"}', values: 0x5 1x5}
      - {series: 'theseus_server_replication_handovers_total{instance="fine"}', values: 2x10}
      - {series: 'theseus_network_connections_refused_total{instance="full"}', values: 0+5x10}
      - {series: 'theseus_network_connections_refused_total{instance="fine"}', values: 7x10}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="theseusReplicationStalled",instance="follower"}', value: 1}
          - {labels: '{alertname="theseusReplicationStalled",instance="leader"}', value: 1}
          - {labels: '{alertname="theseusConnectionsRefused",instance="full"}', value: 1}
