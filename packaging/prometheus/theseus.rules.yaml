# Alerts on metrics that only Theseus exports. Load them together with etcd's mixin, which works
# unchanged (set its job name if yours is not etcd). See docs/operate/monitoring.md.
groups:
  - name: theseus
    rules:
      - alert: theseusMemberFenced
        expr: theseus_server_fenced == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A member's data differs from the quorum's. It rejects requests while it repairs itself.
          description: "{{ $labels.instance }} has been fenced for a minute. Clients use the other members meanwhile."
          runbook: "Run theseus ctl endpoint status --cluster -w table to see the cause and what the member is waiting for."
      - alert: theseusMemberNotRepaired
        expr: theseus_server_fenced == 1 unless on (job, instance) etcd_server_is_learner == 1
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: A fenced member could not repair itself.
          description: "{{ $labels.instance }} has been fenced for 30 minutes. If another member fails, the cluster may lose its quorum."
          runbook: "Check the member's log for the next step. As a last resort, run theseus cluster replace NAME."
      - alert: theseusDiskStalled
        expr: theseus_server_disk_stalled == 1 unless on (job, instance) etcd_server_is_learner == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: A member's disk has stalled. The member is not ready until the disk recovers.
          description: "{{ $labels.instance }} cannot write. If another member fails, the cluster may lose its quorum."
          runbook: "Run theseus top to see what is stuck, and check dmesg and iostat -x 1 5 on the host. A restart does not help."
      - alert: theseusDiskAlmostFull
        expr: theseus_server_disk_space_low == 1
        labels: {severity: critical}
        annotations:
          summary: A member's disk has less than 16 MiB free.
          description: "{{ $labels.instance }} stops when its WAL or database cannot grow."
          runbook: "Free some space on the disk of the data directory or the WAL."
      # A learner has no vote, so its trouble does not endanger the quorum. The rule needs one job per cluster.
      - alert: theseusStandbyBehind
        expr: (etcd_server_proposals_applied_total and on (job, instance) etcd_server_is_learner == 1) - on (job) group_left () max by (job) (etcd_server_proposals_committed_total offset 1m) < 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A standby or another learner is more than a minute behind.
          description: "{{ $labels.instance }} lacks writes from over a minute ago. A recovery from it would lose them."
          runbook: "Run theseus top to see its lag and state. Check its disk and the link to the main site."
      - alert: theseusLeaderHandedOver
        expr: increase(theseus_server_disk_handovers_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A leader gave up its leadership because of slow or stalled storage.
          description: "{{ $labels.instance }} began a handover with the cause {{ $labels.cause }}."
          runbook: "Run theseus explain to compare the members' disks. docs/operate/faults.md explains the causes."
      - alert: theseusReplicationStalled
        expr: max_over_time(theseus_server_replication_stalled[5m]) == 1 or increase(theseus_server_replication_handovers_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Heartbeats passed between members, but log entries did not.
          description: "{{ $labels.instance }} could not send or receive entries. Its link may lose large packets."
          runbook: "Run theseus top, and check the MTU between this member and the others."
      - alert: theseusConnectionsRefused
        expr: increase(theseus_network_connections_refused_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A member is near its open-file limit.
          description: "{{ $labels.instance }} refused connections to its {{ $labels.port }} port."
          runbook: "Look for a client that leaks connections, or raise LimitNOFILE."
      - alert: theseusCorruptionFound
        expr: increase(theseus_server_corruption_found_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: Members have different data at the same revision.
          description: "{{ $labels.instance }} found that member {{ $labels.member_id }} differs from the others."
          runbook: "Back up a member that agrees with the quorum (theseus backup take), then run theseus cluster replace NAME for the member that differs."
      - alert: theseusDataNotCompared
        expr: increase(theseus_server_corruption_checks_total{result="agrees"}[6h]) == 0 and on (instance) (time() - process_start_time_seconds) > 6 * 3600
        for: 30m
        labels: {severity: info}
        annotations:
          summary: A member's data has not been compared with the others' for six hours.
          description: "{{ $labels.instance }}: check whether another member is down, or whether compactions keep interrupting the comparison."
      - alert: theseusCallPanicked
        expr: increase(theseus_rpc_panics_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A request handler panicked. The request failed, and the member is still running.
          description: "{{ $labels.instance }}: its log has the stack trace. Please report it."
      - alert: theseusVersionHeld
        expr: theseus_server_cluster_version_held == 1
        for: 14d
        labels: {severity: info}
        annotations:
          summary: The cluster version has been pinned for two weeks.
          description: "{{ $labels.instance }} and the other members still use the old version's formats and features."
          runbook: "If you no longer need a rollback, run theseus upgrade finish or theseus ctl hold end."
      - alert: theseusCertificateExpiring
        expr: theseus_certificate_expiry_timestamp_seconds - time() < 14 * 86400 >= 2 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A certificate that a member uses expires within 14 days.
          description: "{{ $labels.instance }}: the {{ $labels.use }} certificate of the {{ $labels.port }} port expires in {{ $value | humanizeDuration }}."
          runbook: "Replace the certificate file. New connections use it without a restart."
      - alert: theseusCertificateAboutToExpire
        expr: theseus_certificate_expiry_timestamp_seconds - time() < 2 * 86400
        labels: {severity: critical}
        annotations:
          summary: A certificate that a member uses expires within two days, or has expired.
          description: "{{ $labels.instance }}: new connections fail once the {{ $labels.use }} certificate of the {{ $labels.port }} port has expired."
          runbook: "Replace the certificate file. New connections use it without a restart."
