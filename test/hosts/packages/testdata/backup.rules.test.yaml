# Unit tests of the backup alerts, for `promtool test rules`.
rule_files: [../../../../packaging/prometheus/backup.rules.yaml]
tests:
  - name: one process dies, one disappears, one moves to another address, and one of two archives stops
    interval: 1m
    input_series:
      - {series: 'theseus_backup_full_timestamp_seconds{job="b",instance="1",cluster="dies"}', values: 1x10 stale}
      - {series: 'up{job="b",instance="1"}', values: 1x10 0x60}
      - {series: 'theseus_backup_full_timestamp_seconds{job="b",instance="2",cluster="disappears"}', values: 1x10 stale}
      - {series: 'theseus_backup_full_timestamp_seconds{job="b",instance="3",cluster="moves"}', values: 1x10 stale}
      - {series: 'theseus_backup_full_timestamp_seconds{job="b",instance="4",cluster="moves"}', values: _x12 1x60}
      - {series: 'theseus_backup_full_timestamp_seconds{job="b",instance="5",cluster="twice"}', values: 1x10 stale}
      - {series: 'up{job="b",instance="5"}', values: 1x10 0x60}
      - {series: 'theseus_backup_full_timestamp_seconds{job="b",instance="6",cluster="twice"}', values: 1x70}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 10m, exp_samples: []}
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="theseusBackupDown",cluster="dies"}', value: 1}
          - {labels: '{alertname="theseusBackupDown",cluster="disappears"}', value: 1}
          - {labels: '{alertname="theseusBackupDown",cluster="twice"}', value: 1}
  - name: it never started
    interval: 1m
    input_series:
      - {series: 'up{job="b",instance="1"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="theseusBackupAbsent"}', value: 1}]
  - name: it keeps restarting, and counts a gap before each first scrape
    interval: 1m
    input_series:
      - {series: 'theseus_backup_full_timestamp_seconds{job="b",instance="1",cluster="c"}', values: 1x20}
      - {series: 'theseus_backup_gaps_total{job="b",instance="1",cluster="c"}', values: 1x20}
      - {series: 'process_start_time_seconds{job="b",instance="1"}', values: 0+60x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="theseusBackupRestarting"}', value: 1}, {labels: '{alertname="theseusBackupGap"}', value: 1}]
  - name: the last backup grows old, and a restart shows 0 for one scrape
    interval: 1m
    input_series:
      - {series: 'theseus_backup_full_timestamp_seconds{job="b",instance="1",cluster="old"}', values: 60x1500}
      - {series: 'theseus_backup_changes_timestamp_seconds{job="b",instance="1",cluster="old"}', values: 0+60x1500}
      - {series: 'theseus_backup_full_timestamp_seconds{job="b",instance="2",cluster="behind"}', values: 0+60x1500}
      - {series: 'theseus_backup_changes_timestamp_seconds{job="b",instance="2",cluster="behind"}', values: 0+60x1440 86400x60}
      - {series: 'theseus_backup_full_timestamp_seconds{job="b",instance="3",cluster="restarts"}', values: 0+60x1458 0 87480x40}
      - {series: 'theseus_backup_changes_timestamp_seconds{job="b",instance="3",cluster="restarts"}', values: 0+60x1458 0 87600+60x40}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 24h, exp_samples: []}
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 24h19m
        exp_samples:
          - {labels: '{alertname="theseusBackupOld",cluster="old"}', value: 1}
          - {labels: '{alertname="theseusBackupBehind",cluster="behind"}', value: 1}
  - name: damage, a failing prune and a filling disk fire until they are fixed
    interval: 1m
    input_series:
      - {series: 'theseus_backup_full_timestamp_seconds{job="b",instance="1",cluster="c"}', values: 1x70}
      - {series: 'theseus_backup_cluster_emptied{job="b",instance="1",cluster="c"}', values: 1x60 0x10}
      - {series: 'theseus_backup_incomplete{job="b",instance="1",cluster="c"}', values: 1x60 0x10}
      - {series: 'theseus_backup_damaged{job="b",instance="1",cluster="c"}', values: 2x60 0x10}
      - {series: 'theseus_backup_prune_failed{job="b",instance="1",cluster="c"}', values: 1x60 0x10}
      - {series: 'theseus_backup_archive_space_low{job="b",instance="1",cluster="c"}', values: 1x60 0x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="theseusBackupClusterEmptied"}', value: 1}
          - {labels: '{alertname="theseusBackupIncomplete"}', value: 1}
          - {labels: '{alertname="theseusBackupDamaged"}', value: 1}
          - {labels: '{alertname="theseusBackupPruneFailing"}', value: 1}
          - {labels: '{alertname="theseusBackupArchiveFilling"}', value: 1}
      - {expr: ALERTS, eval_time: 65m, exp_samples: []}
