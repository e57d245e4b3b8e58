# Prometheus alert rules. They assume one job per cluster, with a name that starts with "sextant".
groups:
  - name: sextant
    rules:
      - alert: SextantNodeDown
        expr: up{job=~"sextant.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          description: Check the process and its host.

      - alert: SextantClusterUnreachable
        # Service discovery removes the targets of a deleted cluster, which leaves no "up" series.
        expr: max by (job) (up{job=~"sextant.*"}) == 0 or absent(up{job=~"sextant.*"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape any node of {{ or $labels.job \"Sextant\" }}."
          description: Check the nodes, the network and the scrape configuration.

      - alert: SextantWritesRefused
        # The error rate covers a full shard whose expiring keys make room between scrapes.
        expr: >-
          sextant_health_findings{code=~"writes-refused-.*"} > 0
          or on (job, instance) rate(sextant_errors_total{code=~"OOM|MISCONF|NOREPLICAS"}[1m]) > 0
        for: 90s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes ({{ $labels.code }})."
          description: sextant cluster check gives the cause and the next step.

      - alert: SextantNodeHung
        expr: sextant_live == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not execute commands."
          description: Look for a long command or a hung disk, then restart the node.

      - alert: SextantNodeNotReady
        expr: sextant_ready == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready."
          description: /readyz gives the reason.

      - alert: SextantClusterDown
        expr: sextant_cluster_state_ok == 0 and sextant_cluster_shards > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} answers CLUSTERDOWN."
          description: See cluster_fail_reason in CLUSTER INFO.

      - alert: SextantSlotsFailed
        expr: max by (job) (sextant_cluster_slots{state="failed"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} slots of {{ $labels.job }} have no running primary."
          description: Run sextant cluster check.

      - alert: SextantQuorumLost
        expr: max by (job) (sextant_cluster_quorum_margin) < 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} reaches a quorum."
          description: Restart the missing voters or repair the network.

      - alert: SextantNodeFailed
        expr: max by (job) (sextant_cluster_nodes{state="failed"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} failed nodes."
          description: Restart or replace them.

      - alert: SextantNoFailureTolerance
        expr: max by (job) (sextant_cluster_survives_failure{domain="node"}) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One node failure can cause an outage of {{ $labels.job }}."
          description: sextant cluster status names the nodes.

      - alert: SextantFailover
        expr: increase(sextant_cluster_failovers_total[10m]) > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} was promoted to primary."
          description: Its log gives the reason.

      - alert: SextantPossibleDataLoss
        # The shard keeps this flag, so the alert resolves after an hour.
        expr: sextant_shard_possible_loss == 1 unless sextant_shard_possible_loss offset 1h == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} resumed from a copy that may lack writes."
          description: Check recent writes to this shard. The alert repeats when the shard changes its primary.

      - alert: SextantReplicaOutOfSync
        expr: sextant_shard_in_sync_nodes < sextant_shard_nodes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A replica of {{ $labels.instance }} is outside the in-sync set."
          description: Check INFO replication on the replicas.

      - alert: SextantReplicationLinkDown
        expr: sextant_primary_link_up == 0 and sextant_primary_sync_in_progress == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is disconnected from its primary."
          description: Check the primary, the network and masterauth.

      - alert: SextantReplicationLag
        expr: sextant_replica_lag_bytes > 128 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.replica }} is {{ $value | humanize1024 }}B behind {{ $labels.instance }}."
          description: Check the CPU and network of the replica.

      - alert: SextantRepeatedFullSyncs
        expr: increase(sextant_replication_full_syncs_total[1h]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps serving full syncs."
          description: The primary's log says why. Check its free disk space, repl-tail-size, repl-backlog-size and the output buffer limit of replicas.

      - alert: SextantReplicaDiverged
        expr: increase(sextant_replication_apply_errors_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A replicated command failed on {{ $labels.instance }}."
          description: The copies may differ. Read the log and resync the replica.

      - alert: SextantPersistenceFailing
        expr: (sextant_rdb_last_bgsave_ok == 0 unless sextant_rdb_saves_abandoned == 1) or sextant_aof_last_write_ok == 0 or (sextant_aof_last_rewrite_ok == 0 and sextant_aof_enabled == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot save its data and may refuse writes."
          description: Check the log and the free disk space.

      - alert: SextantDiskStalled
        # Other nodes report the finding too. The second condition selects the node whose disk it is.
        expr: sextant_health_findings{code="disk-stalled"} > 0 and on (job, instance) sextant_disk_wait_ms > 1000
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} does not answer, so the node can neither vote nor take over."
          description: Check its volume, and stop no other node meanwhile. sextant cluster check and the log name the directory.

      - alert: SextantAuditLogFailing
        expr: sextant_health_findings{code="audit-log-failing"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops audit records, or cannot write them."
          description: Check the disk of audit-logfile. The metric sextant_audit_records_dropped counts the lost records.

      - alert: SextantDiskTooSmall
        # The forecast is rough until the node has saved once.
        expr: sextant_health_findings{code="disk-too-small"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is too small for its next save or AOF rewrite."
          description: Enlarge the disk or free some space. sextant cluster check and the log give the sizes.

      - alert: SextantNoAOF
        expr: sextant_health_findings{code="no-aof"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not create its default AOF, so a crash loses its writes since the last snapshot."
          description: The log gives the cause. Remove it and restart the node, or accept the risk with appendonly no.

      - alert: SextantMemoryNearLimit
        # The standby of a full cache stays at its limit without evicting, and applies writes up to a sixteenth above it.
        expr: >-
          sextant_memory_used_bytes / (sextant_memory_max_bytes > 0) > 0.9 and sextant_is_primary == 1
          unless increase(sextant_evicted_keys_total[1h]) > 0
          unless (sextant_standby_read_only == 1 and sextant_eviction_enabled == 1
          and sextant_memory_used_bytes / sextant_memory_max_bytes < 1.03)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxmemory."
          description: Eviction or OOM errors are next. Raise the limit or add a shard.

      - alert: SextantProtectedDataHigh
        expr: sextant_mem_protected / (sextant_memory_max_bytes > 0) > 0.8 and sextant_is_primary == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The data outside the cache databases takes {{ $value | humanizePercentage }} of maxmemory on {{ $labels.instance }}."
          description: Writes fail once the caches are empty. Look for a growing queue, raise the limit or add a shard.

      - alert: SextantConnectionsRejected
        expr: increase(sextant_connections_rejected_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses clients."
          description: Compare connected_clients with maxclients.

      - alert: SextantBusPeerRejected
        expr: increase(sextant_cluster_rejects_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses a peer on the cluster bus."
          description: The log names the peer and the reason.

      - alert: SextantWritesInDoubt
        expr: increase(sextant_strict_replies_in_doubt_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answered INDOUBT."
          description: Clients do not know whether those writes took effect.

      - alert: SextantSlowCommands
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(sextant_command_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Over 1% of the commands on {{ $labels.instance }} take more than 100 ms."
          description: See SLOWLOG GET.

      - alert: SextantSlotMigrationFailed
        expr: increase(sextant_slot_migrations_failed_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A slot migration failed on {{ $labels.instance }}."
          description: CLUSTER GETSLOTMIGRATIONS gives the reason.

      - alert: SextantSlotsLeftOpen
        expr: sextant_cluster_open_slots > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has had open slots for an hour."
          description: If no resharding is running, run sextant cluster fix.

      - alert: SextantReplicaTooSmall
        expr: sextant_health_findings{code="replica-too-small"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not hold its shard after a failover."
          description: Give it the memory and the maxmemory of its primary.

      - alert: SextantShapeDegraded
        expr: max by (job) (sextant_health_findings{code="shape-degraded"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} lacks replicas or shards, or has copies of a shard in one zone."
          description: sextant cluster status shows the next step, or what the repair waits for.

      - alert: SextantSettingsDiffer
        expr: count by (job, name) (count by (job, name, value) (sextant_setting_info)) > 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} differs between the nodes of {{ $labels.job }}."
          description: sextant cluster check names the nodes.

      - alert: SextantBackupTooOld
        # The limit suits daily backups. The rule applies from a cluster's first backup.
        expr: time() - max by (job) (sextant_last_backup_timestamp_seconds > 0) > 26 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The last complete backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old."
          description: Check the schedule and the output of sextant cluster backup.

      - alert: SextantArchiveLagging
        expr: max by (job) (sextant_archive_lag_ms) / 1000 > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.job }} is {{ $value | humanizeDuration }} behind."
          description: Check sextant cluster backup --follow and its bucket. sextant cluster status names a shard that delays it.

      - alert: SextantStandbyLag
        expr: max by (job) (sextant_standby_lag_ms) / 1000 > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.job }} is {{ $value | humanizeDuration }} behind."
          description: Check sextant cluster restore --follow and the archiver of the active cluster. sextant cluster status shows the follower's error.

      - alert: SextantClusterDemoted
        expr: max by (job) (sextant_health_findings{code="cluster-demoted"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} refuses writes and does not follow the archive."
          description: If a switchover was interrupted, repeat sextant cluster promote. Otherwise run sextant cluster restore --follow on this cluster.

      - alert: SextantClockSkew
        expr: max by (job) (sextant_health_findings{code="clock-skew"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The clocks of the primaries of {{ $labels.job }} differ by 500 ms or more."
          description: Restores to a point in time are off by as much. Synchronize the clocks.

      # A node reads its clock between the start of the scrape, which is the sample's timestamp, and its end.
      - alert: SextantClockWrong
        expr: >-
          sextant_server_time_usec / 1e6 - timestamp(sextant_server_time_usec) - on (job, instance) scrape_duration_seconds > 1
          or sextant_server_time_usec / 1e6 - timestamp(sextant_server_time_usec) < -1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from that of Prometheus by {{ $value | humanizeDuration }}."
          description: A primary whose clock is ahead expires keys early. Synchronize the clocks. If all nodes alert, check the host of Prometheus too.

      - alert: SextantCertificateExpiring
        expr: sextant_health_findings{code="certificate-expiring"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A TLS certificate of {{ $labels.instance }} expires within 14 days."
          description: INFO tls says which one. Replace it and load it with CONFIG SET.

      - alert: SextantCertificateExpired
        expr: sextant_health_findings{code="certificate-expired"} > 0
        labels: {severity: critical}
        annotations:
          summary: "A TLS certificate of {{ $labels.instance }} has expired, so new connections fail."
          description: INFO tls says which one. Replace it and load it with CONFIG SET.

      - alert: SextantUnhealthy
        # Covers the findings that have no alert of their own. It stays silent while a critical alert is active.
        expr: >-
          max by (job) (sextant_health_state{state="healthy"} == bool 0) == 1
          unless on (job) ALERTS{alertname=~"Sextant.*", alertname!="SextantUnhealthy", severity="critical"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has not been healthy for 15 minutes."
          description: sextant cluster check lists the findings.

      - alert: SextantSentinelPrimaryDown
        expr: max by (job, primary) (sextant_sentinel_primary_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No Sentinel reaches the primary of {{ $labels.primary }}, and no failover has replaced it."
          description: Start the primary. SENTINEL CKQUORUM and the Sentinels' logs say what prevents a failover.

      - alert: SextantSentinelCannotFailOver
        expr: max by (job, primary) (sextant_sentinel_primary_quorum_ok * sextant_sentinel_primary_replicas_up) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.primary }} has no reachable replica, or too few Sentinels for a failover."
          description: See SENTINEL CKQUORUM and SENTINEL REPLICAS.
