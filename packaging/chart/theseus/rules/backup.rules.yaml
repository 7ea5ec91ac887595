# Alerts on the metrics of 'theseus backup run --listen-metrics-urls http://HOST:PORT'. They
# fire per backed-up cluster, whether it runs Theseus or etcd. See docs/operate/backup.md.
groups:
  - name: theseus-backup
    rules:
      # A dead process exports nothing, so the other alerts fall silent. This one remembers, for
      # a week, which clusters were backed up.
      - alert: theseusBackupDown
        expr: |
          group by (job, cluster) (
              max_over_time(theseus_backup_full_timestamp_seconds[7d]) unless on (job, cluster) theseus_backup_full_timestamp_seconds
            or
              max_over_time(theseus_backup_full_timestamp_seconds[7d]) and on (job, instance) up == 0
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: theseus backup run is not running, or cannot be scraped.
          description: "{{ $labels.cluster }}: start it again. Changes that are compacted meanwhile will be missing from the archive."
      - alert: theseusBackupAbsent
        expr: absent_over_time(theseus_backup_full_timestamp_seconds[7d])
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: No theseus backup run reports metrics.
          description: Start it with --listen-metrics-urls, and let Prometheus scrape that address.
      - alert: theseusBackupRestarting
        expr: max_over_time(theseus_backup_full_timestamp_seconds[30m]) and on (job, instance) changes(process_start_time_seconds[30m]) > 3
        labels: {severity: critical}
        annotations:
          summary: theseus backup run keeps restarting.
          description: "{{ $labels.cluster }}: its output says why it exits."
      - alert: theseusBackupOld
        expr: time() - theseus_backup_full_timestamp_seconds > 24 * 3600
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: No full backup has been taken for a day.
          description: "{{ $labels.cluster }}: check the output of theseus backup run for the cause. It retries every minute."
      - alert: theseusBackupBehind
        expr: time() - theseus_backup_changes_timestamp_seconds > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Changes are not reaching the archive.
          description: "{{ $labels.cluster }}: the archive is full or unreachable, or no member responds. Changes that are compacted before they are archived will be missing."
      - alert: theseusBackupGap
        # A gap that is found at the start is counted before the first scrape, so it is no increase.
        expr: |
          increase(theseus_backup_gaps_total[6h]) > 0
          or theseus_backup_gaps_total > 0 and on (job, instance) time() - process_start_time_seconds < 6 * 3600
        labels: {severity: warning}
        annotations:
          summary: Changes are missing from the archive.
          description: "{{ $labels.cluster }}: theseus backup list shows the first missing revision. Keep more history before compacting, or use a faster archive."
      - alert: theseusBackupClusterEmptied
        expr: theseus_backup_cluster_emptied == 1
        labels: {severity: critical}
        annotations:
          summary: The cluster was started empty, or restored by hand.
          description: "{{ $labels.cluster }}: the archive keeps the state before the loss. theseus top shows the command that restores it."
      - alert: theseusBackupIncomplete
        expr: theseus_backup_incomplete == 1
        labels: {severity: warning}
        annotations:
          summary: The newest full backup lacks the v2 keys.
          description: "{{ $labels.cluster }}: the output of theseus backup run says why. Give it the v2 login, or --no-v2 if you need no v2 keys."
      - alert: theseusBackupNotProven
        expr: theseus_backup_proof_failed == 1 or time() - theseus_backup_proof_timestamp_seconds > 2 * 24 * 3600
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: A backup in the archive failed verification, or none was verified for two days.
          description: "{{ $labels.cluster }}: the backup may not be restorable."
          runbook: "Run theseus backup verify --all to find the damaged backups, theseus backup take to make a new one, and theseus backup prune --damaged to remove them."
      - alert: theseusBackupDamaged
        expr: theseus_backup_damaged > 0
        labels: {severity: warning}
        annotations:
          summary: The archive has damaged backups or changes.
          description: "{{ $labels.cluster }}: some points cannot be restored. Check the archive's storage."
          runbook: "theseus backup verify --all names the files. Put back copies, or remove damaged full backups with theseus backup prune --damaged."
      - alert: theseusBackupPruneFailing
        expr: theseus_backup_prune_failed == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Old backups cannot be removed.
          description: "{{ $labels.cluster }}: the archive grows until this is fixed. theseus top and the output of theseus backup run give the cause."
      - alert: theseusBackupArchiveFilling
        expr: theseus_backup_archive_space_low == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The archive's disk is full, or will be within about three days.
          description: "{{ $labels.cluster }}: enlarge the disk, or keep less with --keep."
