# Alert rules for Prometheus. They expect one job per cluster.
groups:
  - name: millrace
    rules:
      - alert: MillraceNodeDown
        expr: up{job="millrace"} == 0 or (up == 0 and on (job) max_over_time(millrace_build_info[1d]))
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          description: "Check the process and its host. Its partitions have other leaders if they have replicas."

      - alert: MillraceNoMetrics
        expr: >-
          (count by (job) (max_over_time(millrace_build_info[1d])) unless on (job) millrace_build_info)
          or absent_over_time(millrace_build_info[1d])
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No node of the cluster {{ $labels.job }} reports metrics"
          description: "The other alerts cannot fire. Check the nodes and the targets of Prometheus."

      - alert: MillraceBrokerNotScraped
        expr: >-
          max by (job) (millrace_cluster_brokers{state="online"})
          > count by (job) (count by (job, instance) (millrace_shard_report_age_seconds))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Not all of the {{ $value }} online brokers report metrics"
          description: "No alert covers the partitions and groups of the others. Give each a millrace.metrics.listener, and scrape it."

      - alert: MillraceBrokerOffline
        expr: max by (job) (millrace_cluster_brokers{state="fenced"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} brokers are offline"
          description: "`millrace cluster health` names them. Start them, or decommission those that are gone for good."

      - alert: MillraceVoterUnreachable
        expr: max by (job) (millrace_cluster_unreachable_voters and millrace_controller_active == 1) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The controller does not hear from {{ $value }} voters"
          description: "Stop no other voter until they are back. `millrace cluster health` names them."

      - alert: MillraceNodeNotReady
        expr: millrace_ready == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "Its /readyz page gives the reason."

      - alert: MillraceNoController
        expr: sum by (job) (millrace_controller_active) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The cluster has no controller"
          description: "No leader can be elected until a majority of the voters can reach each other."

      - alert: MillraceOfflinePartitions
        expr: max by (job) (millrace_cluster_offline_partitions) > 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions have no leader"
          description: "Start a node that has an in-sync replica of them."

      - alert: MillraceUnderMinIsr
        expr: millrace_under_min_isr_partitions > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} refuse acks=all"
          description: "Their ISR is below min.insync.replicas. Bring the missing replicas back."

      - alert: MillraceUnderReplicated
        expr: millrace_under_replicated_partitions > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} are under-replicated"
          description: "A follower is down or too slow. The log names the partitions."

      - alert: MillraceIsrFlapping
        expr: increase(millrace_isr_shrinks_total[15m]) > 3 * (millrace_leader_partitions > 0)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Followers of {{ $labels.instance }} keep leaving the ISR"
          description: "Check the followers' disks and the network."

      - alert: MillraceUncleanElection
        # A counter can rise before the first scrape after a startup.
        expr: >-
          increase(millrace_unclean_leader_elections_total[10m]) > 0
          or (millrace_unclean_leader_elections_total > 0 and time() - process_start_time_seconds < 600)
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} became a leader without being in sync"
          description: "Acknowledged records may be lost. The log names the partitions."

      - alert: MillraceLeaderLacksCommittedRecords
        expr: millrace_diverged_replicas > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} followers on {{ $labels.instance }} have committed records that their leader lacks"
          description: "They may hold the last copy, so keep their disk. The log names the partitions, and docs/recovery.md has the steps."

      - alert: MillraceFailedReplicas
        expr: millrace_failed_replicas > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} refuse appends"
          description: "They are corrupt, out of space or could not be opened. The log gives the reason."

      - alert: MillraceCorruptReplicas
        expr: millrace_corrupt_replicas > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have corrupt or missing records"
          description: "`millrace cluster health` names the partitions, and docs/recovery.md has the steps."

      - alert: MillraceLimitAlmostReached
        expr: millrace_limit_used_ratio >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its limit {{ $labels.limit }}"
          description: "New clients or changes are refused at the limit. `millrace cluster health` says what to do."

      - alert: MillraceRecordsSetAside
        expr: millrace_set_aside_bytes > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has set records aside"
          description: "They may be the last copy. Restore or discard them with `millrace log set-aside`, as docs/recovery.md describes."

      - alert: MillraceSetAsideOverBudget
        expr: millrace_set_aside_bytes > millrace_set_aside_max_bytes
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "The set-aside records on {{ $labels.instance }} exceed their budget"
          description: "They can fill the disk. Discard some with `millrace log set-aside`, or move them to another disk."

      - alert: MillraceDiskFailed
        expr: millrace_disk_failed == 1
        labels:
          severity: critical
        annotations:
          summary: "An fsync has failed in {{ $labels.log_dir }} on {{ $labels.instance }}"
          description: "Writes are refused. Repair the disk and restart the node."

      - alert: MillraceDiskHung
        expr: max without (shard) (millrace_disk_unanswered_seconds) > 10
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.log_dir }} on {{ $labels.instance }} does not complete writes"
          description: "Check the disk and the kernel's log."

      - alert: MillraceDiskSlow
        expr: sum without (shard) (increase(millrace_disk_flushes_over_budget_total[10m])) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Fsyncs in {{ $labels.log_dir }} on {{ $labels.instance }} are slow"
          description: "Check the disk and other processes that use it."

      - alert: MillraceDiskSlowerThanPeers
        expr: millrace_disk_slow == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.log_dir }} on {{ $labels.instance }} is much slower than the disks of other nodes"
          description: "Its replicas leave the ISRs that can do without them, from protocol level 9 on. Check the disk and other processes that use it."

      - alert: MillraceDiskAlmostFull
        expr: millrace_disk_free_bytes / millrace_disk_size_bytes < 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.log_dir }} on {{ $labels.instance }} is over 90 % full"
          description: "Shorten retention, move partitions or add space."

      - alert: MillraceShardStuck
        expr: millrace_shard_report_age_seconds > 30
        labels:
          severity: critical
        annotations:
          summary: "Shard {{ $labels.shard }} of {{ $labels.instance }} does not run"
          description: "Its partitions and connections are not served. Restart the node."

      - alert: MillraceShardFull
        expr: >-
          rate(millrace_shard_cpu_seconds_total[5m]) > 0.85
          and ignoring (shard)
          min without (shard) (rate(millrace_shard_cpu_seconds_total[5m])) < 0.4
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Shard {{ $labels.shard }} of {{ $labels.instance }} is full while others are idle"
          description: >-
            `millrace cluster load` names its heaviest partitions and clients. Run
            `millrace cluster balance --by load`, or add partitions to the busy topic.

      - alert: MillraceCompactionFailing
        expr: millrace_compaction_stopped_logs > 0 or increase(millrace_compaction_failures_total[30m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Compaction fails on {{ $labels.instance }}"
          description: "Compacted topics keep growing. The log gives the reason."

      - alert: MillraceConnectionsRefused
        expr: increase(millrace_connections_refused_total{reason!="invalid_request"}[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses connections ({{ $labels.reason }})"
          description: "The log names the clients' addresses."

      - alert: MillraceConsumerLag
        # The series pauses while the group moves to another coordinator.
        expr: max by (job, group, topic) (max_over_time(millrace_group_lag_seconds[1m])) > 300
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}"
          description: "Check its consumers, or delete the group if it is no longer used."

      - alert: MillraceQueueStalled
        expr: millrace_share_stalled_partitions > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Share groups are stalled in {{ $value }} partitions on {{ $labels.instance }}"
          description: "Dead letters cannot be written, or a batch is corrupt. `millrace cluster health` names the group and the cause."

      - alert: MillraceLagUnknown
        expr: millrace_group_measurement_age_seconds > 600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot measure consumer lag"
          description: "It must be able to reach the advertised address of every broker."

      - alert: MillraceLagIncomplete
        expr: max by (job, group, topic) (millrace_group_unmeasured_partitions) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The lag of group {{ $labels.group }} is unknown in {{ $value }} partitions of {{ $labels.topic }}"
          description: "They have no reachable leader, or their next record cannot be read. Run `millrace cluster health`."

      - alert: MillraceHangingTransaction
        expr: millrace_last_stable_offset_age_seconds > 1200
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A transaction has held back a partition on {{ $labels.instance }} for {{ $value | humanizeDuration }}"
          description: "Its read_committed consumers wait. If no coordinator knows it, `millrace transactions find-hanging` shows it."

      - alert: MillraceOldTransaction
        expr: millrace_oldest_transaction_age_seconds > 1200
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A transaction on {{ $labels.instance }} has been open for {{ $value | humanizeDuration }}"
          description: "It holds back read_committed consumers. `millrace transactions list` shows it. A partition without a leader keeps it from completing."

      - alert: MillraceMirrorLag
        expr: millrace_mirror_lag_seconds > 300
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A mirrored partition on {{ $labels.instance }} last had all records {{ $value | humanizeDuration }} ago"
          description: "That is normal during the first copy. `millrace mirror status` shows each topic."

      - alert: MillraceMirrorDown
        expr: millrace_mirror_report_age_seconds > 60
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No mirror has reported on a partition of {{ $labels.instance }} for {{ $value | humanizeDuration }}"
          description: "Check that `millrace mirror run` is running and can reach both clusters."

      - alert: MillraceMirrorStopped
        expr: millrace_mirror_stopped_partitions > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The mirror has stopped copying {{ $value }} partitions of {{ $labels.instance }}"
          description: "`millrace mirror status` gives the reason."

      - alert: MillraceTierBacklog
        expr: millrace_tier_backlog_age_seconds > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A segment on {{ $labels.instance }} has waited {{ $value | humanizeDuration }} for its upload"
          description: "The disk fills until it is uploaded. Check the bucket, the upload rate limit and `millrace transactions list`. See Outages in docs/tiered-storage.md."

      - alert: MillraceTierFailing
        expr: millrace_tier_failing_partitions > 0 or millrace_tier_backup_stalled > 0 or increase(millrace_tier_failures_total[5m]) > 5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Requests of {{ $labels.instance }} to the bucket keep failing"
          description: "Uploads, deletions or reads of old records are held up. The log gives the reason, and `millrace tier check` tests the bucket."

      - alert: MillraceTierLockedOut
        expr: millrace_tier_locked_out > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is locked out of its bucket"
          description: "It uploads nothing, so its disks fill and it has no backup. `millrace cluster health` gives the reason. See Who owns a bucket in docs/tiered-storage.md."

      - alert: MillraceTierCorruptObjects
        expr: >-
          increase(millrace_tier_corrupt_objects_total[30m]) > 0
          or (millrace_tier_corrupt_objects_total > 0 and time() - process_start_time_seconds < 1800)
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has found a corrupt or missing object in the bucket"
          description: "Records may be lost. The log names the partition, and `millrace tier verify` checks the bucket. See Faults in docs/tiered-storage.md."

      - alert: MillraceRegistryBehind
        expr: millrace_registry_lag_seconds > 60
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The schema registry of {{ $labels.instance }} has not caught up for {{ $value | humanizeDuration }}"
          description: "It serves only the IDs that it knows. Request /subjects from it for the reason, and check the leader of _schemas with `millrace cluster health`."

      - alert: MillraceRegistryFailing
        expr: sum without (method, status) (increase(millrace_registry_requests_total{status=~"5.."}[2m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Requests to the schema registry of {{ $labels.instance }} keep failing"
          description: "Producers with a new schema cannot start. The responses give the reason, such as too few in-sync replicas of _schemas, or too many connections."

      - alert: MillraceRegistryAlmostFull
        expr: millrace_registry_usage_ratio > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The schema registry of {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          description: "A full registry refuses new versions. Find the client that keeps registering them, and delete unused ones permanently. See Schema registry in docs/reference/limits.md."

      - alert: MillraceAuditLogBehind
        expr: millrace_audit_delay_seconds > 60
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Audit events on {{ $labels.instance }} have waited for {{ $value | humanizeDuration }}"
          description: "Requests go on, but a restart of that node or a full queue loses the events. Its log says why __millrace_audit takes none. Run `millrace cluster health`."

      - alert: MillraceAuditEventsDropped
        expr: increase(millrace_audit_dropped_events_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has dropped audit events of the {{ $labels.queue }} queue"
          description: "The topic __millrace_audit took no writes for too long, or there was a flood of distinct logins or denials. The node's log has audit: lines for the changes."

      - alert: MillraceCertificateExpiring
        expr: millrace_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A certificate in the {{ $labels.store }} of {{ $labels.listener }} on {{ $labels.instance }} has less than 14 days left"
          description: "Replace the file. The node reloads it without a restart."
