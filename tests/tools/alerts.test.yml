# Shows that each alert in deploy/ can fire, and that none does on a healthy network: `promtool test rules`.
rule_files: [../../deploy/prometheus/alerts.yml]
evaluation_interval: 1m
tests:
  - name: healthy
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x400' }
      - { series: 'up{job="synod", instance="a"}', values: '1x400' }
      - { series: 'up{job="synod", instance="b"}', values: '1x400' }
      - { series: 'up{job="synod", instance="c"}', values: '1x400' }
      - { series: 'synod_has_leader{job="synod", instance="a"}', values: '1x400' }
      - { series: 'synod_has_leader{job="synod", instance="b"}', values: '1x400' }
      - { series: 'synod_has_leader{job="synod", instance="c"}', values: '1x400' }
      - { series: 'synod_nodes{job="synod", instance="a"}', values: '3x400' }
      - { series: 'synod_voters{job="synod", instance="a"}', values: '3x400' }
      - { series: 'synod_election_quorum{job="synod", instance="a"}', values: '2x400' }
      - { series: 'synod_peers_connected{job="synod", instance="a"}', values: '2x400' }
      - { series: 'synod_committed_seqno{job="synod", instance="a"}', values: '100+1000x400' }
      - { series: 'synod_committed_seqno{job="synod", instance="b"}', values: '90+1000x400' }
      - { series: 'synod_view{job="synod", instance="a"}', values: '2x400' }
      - { series: 'synod_disk_free_bytes{job="synod", instance="a"}', values: '100000-1x400' }
      - { series: 'synod_actor_expiry_timestamp_seconds{job="synod", instance="a"}', values: '9000000x400' }
      - { series: 'synod_source_certificate_expiry_timestamp_seconds{job="synod", instance="a"}', values: '0x400' }
      - { series: 'synod_worker_up{job="synod", instance="a"}', values: '1x400' }
      - { series: 'synod_worker_jailed{job="synod", instance="a"}', values: '1x400' }
      - { series: 'synod_worker_restarts_total{job="synod", instance="a"}', values: '2x400' }
      - { series: 'synod_endorsements_expiry_timestamp_seconds{job="synod", instance="a"}', values: '700000x400' }
      - { series: 'synod_endorsements_expiry_timestamp_seconds{job="synod", instance="b"}', values: '0x400' }
      - { series: 'synod_endorsements_valid{job="synod", instance="a"}', values: '1x400' }
      - { series: 'synod_endorsements_refused{job="synod", instance="a"}', values: '0x400' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6h30m
        exp_samples: []

  - name: one node is down
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'up{job="synod", instance="a"}', values: '1x20' }
      - { series: 'up{job="synod", instance="b"}', values: '1x20' }
      - { series: 'up{job="synod", instance="c"}', values: '0x20' }
      - { series: 'synod_has_leader{job="synod", instance="a"}', values: '1x20' }
      - { series: 'synod_has_leader{job="synod", instance="b"}', values: '1x20' }
      - { series: 'synod_nodes{job="synod", instance="a"}', values: '3x20' }
      - { series: 'synod_voters{job="synod", instance="a"}', values: '3x20' }
      - { series: 'synod_nodes{job="synod", instance="b"}', values: '3x20' }
      - { series: 'synod_peers_connected{job="synod", instance="a"}', values: '1x20' }
      - { series: 'synod_peers_connected{job="synod", instance="b"}', values: '1x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodNodeDown"}', value: 1 }
          - { labels: '{alertname="SynodNoFaultTolerance"}', value: 1 }
          - { labels: '{alertname="SynodPeerMissing"}', value: 2 }

  - name: one of five is down, and it takes four to elect
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'synod_has_leader{job="synod", instance="a"}', values: '1x20' }
      - { series: 'synod_has_leader{job="synod", instance="b"}', values: '1x20' }
      - { series: 'synod_has_leader{job="synod", instance="c"}', values: '1x20' }
      - { series: 'synod_has_leader{job="synod", instance="d"}', values: '1x20' }
      - { series: 'synod_voters{job="synod", instance="a"}', values: '5x20' }
      - { series: 'synod_election_quorum{job="synod", instance="a"}', values: '4x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodElectionQuorumAtRisk"}', value: 1 }

  - name: no node leads
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '0x20' }
      - { series: 'synod_view{job="synod", instance="a"}', values: '2+1x20' }
      - { series: 'synod_paused{job="synod", instance="a"}', values: '1x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodNoLeader"}', value: 1 }
          - { labels: '{alertname="SynodFrequentElections"}', value: 1 }
          - { labels: '{alertname="SynodPaused"}', value: 1 }

  - name: one node lags and differs
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'synod_committed_seqno{job="synod", instance="a"}', values: '0+1000x20' }
      - { series: 'synod_committed_seqno{job="synod", instance="b"}', values: '0+1000x20' }
      - { series: 'synod_committed_seqno{job="synod", instance="c"}', values: '0+10x20' }
      - { series: 'synod_state_differs{job="synod", instance="a"}', values: '0x20' }
      - { series: 'synod_state_differs{job="synod", instance="b"}', values: '0x20' }
      - { series: 'synod_state_differs{job="synod", instance="c"}', values: '1x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodNodeLags"}', value: 1 }
          - { labels: '{alertname="SynodStateDiffers"}', value: 1 }

  - name: disks hang
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'synod_disk_stalled{job="synod", instance="a"}', values: '0x20' }
      - { series: 'synod_files_stalled{job="synod", instance="a"}', values: '1x20' }
      - { series: 'synod_disk_stalled{job="synod", instance="b"}', values: '1x20' }
      - { series: 'synod_files_stalled{job="synod", instance="b"}', values: '1x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodDiskStalled"}', value: 1 }
          - { labels: '{alertname="SynodFilesStalled"}', value: 1 }

  - name: space and time run out
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x400' }
      - { series: 'synod_disk_free_bytes{job="synod", instance="a"}', values: '1000-1x400' }
      - { series: 'synod_disk_low{job="synod", instance="a"}', values: '1x400' }
      - { series: 'synod_memory_low{job="synod", instance="a"}', values: '1x400' }
      - { series: 'synod_state_quota_warnings{job="synod", instance="a"}', values: '1x400' }
      - { series: 'synod_bitcoin_vault_age_seconds{job="synod", instance="a"}', values: '160000+60x400' }
      - { series: 'synod_bitcoin_alerts{job="synod", instance="a"}', values: '1x400' }
      - { series: 'synod_actor_expiry_timestamp_seconds{job="synod", instance="a"}', values: '90000x400' }
      - { series: 'synod_source_certificate_expiry_timestamp_seconds{job="synod", instance="a"}', values: '90000x400' }
      - { series: 'synod_client_expiry_timestamp_seconds{job="synod", instance="a"}', values: '90000x400' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6h30m
        exp_samples:
          - { labels: '{alertname="SynodDiskFillsUp"}', value: 1 }
          - { labels: '{alertname="SynodDiskLow"}', value: 1 }
          - { labels: '{alertname="SynodMemoryLow"}', value: 1 }
          - { labels: '{alertname="SynodBitcoinVaultOld"}', value: 1 }
          - { labels: '{alertname="SynodBitcoinNeedsAttention"}', value: 1 }
          - { labels: '{alertname="SynodStateQuota"}', value: 1 }
          - { labels: '{alertname="SynodActorCertificateExpires"}', value: 1 }
          - { labels: '{alertname="SynodSourceCertificateExpires"}', value: 1 }
          - { labels: '{alertname="SynodMonitorCertificateExpires"}', value: 1 }

  - name: endorsements expire, are refused or go stale
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'synod_endorsements_expiry_timestamp_seconds{job="synod", instance="a"}', values: '600000x20' }
      - { series: 'synod_endorsements_refused{job="synod", instance="b"}', values: '1x20' }
      - { series: 'synod_endorsements_valid{job="synod", instance="c"}', values: '0x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodEndorsementsExpire"}', value: 1 }
          - { labels: '{alertname="SynodEndorsementsRefused"}', value: 1 }
          - { labels: '{alertname="SynodEndorsementsInvalid"}', value: 1 }

  - name: workers fail
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'synod_worker_up{job="synod", instance="a"}', values: '0x20' }
      - { series: 'synod_worker_jailed{job="synod", instance="b"}', values: '0x20' }
      - { series: 'synod_worker_restarts_total{job="synod", instance="c"}', values: '0x5 1x15' }
      - { series: 'synod_worker_expansion_failures_total{job="synod", instance="c"}', values: '0x5 1x15' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodWorkerDown"}', value: 1 }
          - { labels: '{alertname="SynodWorkerNotJailed"}', value: 1 }
          - { labels: '{alertname="SynodWorkerRestarts"}', value: 1 }
          - { labels: '{alertname="SynodBlockNotExpanded"}', value: 1 }

  - name: connections run out
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'synod_sessions_evicted_total{job="synod", instance="a"}', values: '0x20' }
      - { series: 'synod_sessions_refused_total{job="synod", instance="a"}', values: '0+10x20' }
      - { series: 'synod_sessions_evicted_total{job="synod", instance="b"}', values: '7x20' }
      - { series: 'synod_sessions_refused_total{job="synod", instance="b"}', values: '0x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodConnectionsFull"}', value: 1 }

  - name: a file with history is damaged
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'synod_history_damaged{job="synod", instance="a"}', values: '1x20' }
      - { series: 'synod_history_damaged{job="synod", instance="b"}', values: '0x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodHistoryDamaged"}', value: 1 }

  - name: a file of the ledger stays damaged
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'synod_ledger_damaged_files{job="synod", instance="a"}', values: '1x20' }
      - { series: 'synod_ledger_damaged_files{job="synod", instance="b"}', values: '0x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodLedgerDamaged"}', value: 1 }

  - name: a log is stuck, and another loses lines
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'synod_log_stalled_seconds{job="synod", instance="a"}', values: '0+60x20' }
      - { series: 'synod_log_lines_dropped_total{job="synod", instance="b"}', values: '0+3x20' }
      - { series: 'synod_log_stalled_seconds{job="synod", instance="c"}', values: '0x20' }
      - { series: 'synod_log_lines_dropped_total{job="synod", instance="c"}', values: '7x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodLogBlocked"}', value: 2 }

  - name: a new node gets no older records
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x40' }
      - { series: 'synod_ledger_missing_records{job="synod", instance="a"}', values: '0x40' }
      - { series: 'synod_ledger_missing_records{job="synod", instance="b"}', values: '900x40' }
      - { series: 'synod_ledger_missing_records{job="synod", instance="c"}', values: '900-10x40' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="SynodLedgerIncomplete", instance="b"}', value: 1 }

  - name: a node gets no files with history
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x40' }
      - { series: 'synod_history_missing_files{job="synod", instance="a"}', values: '0x40' }
      - { series: 'synod_history_missing_files{job="synod", instance="b"}', values: '2x40' }
      - { series: 'synod_history_missing_files{job="synod", instance="c"}', values: '90-1x40' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="SynodHistoryIncomplete", instance="b"}', value: 1 }

  - name: a bucket fails, fails now and then, fails once, or is slow
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x40' }
      - { series: 'synod_archive_failing{job="synod", instance="a"}', values: '1x40' }
      - { series: 'synod_archive_failures_total{job="synod", instance="b"}', values: '0+1x40' }
      - { series: 'synod_archive_failures_total{job="synod", instance="c"}', values: '0x30 1x10' }
      - { series: 'synod_archive_excess_bytes{job="synod", instance="c"}', values: '0x30 1000x10' }
      - { series: 'synod_archive_excess_bytes{job="synod", instance="d"}', values: '1000x40' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="SynodArchiveFailing", instance="a"}', value: 1 }
          - { labels: '{alertname="SynodArchiveFailing", instance="b"}', value: 1 }
          - { labels: '{alertname="SynodArchiveBehind", instance="d"}', value: 1 }

  - name: backups fail or do not run
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x60' }
      - { series: 'synod_backup_last_success_timestamp_seconds{job="synod-backup", instance="good"}', values: '0+60x60' }
      - { series: 'synod_backup_interval_seconds{job="synod-backup", instance="good"}', values: '600x60' }
      - { series: 'synod_backup_last_success_timestamp_seconds{job="synod-backup", instance="failing"}', values: '60x60' }
      - { series: 'synod_backup_interval_seconds{job="synod-backup", instance="failing"}', values: '600x60' }
      - { series: 'up{job="synod-backup", instance="stopped"}', values: '0x60' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="SynodBackupDown", instance="stopped"}', value: 1 }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="SynodBackupDown", instance="stopped"}', value: 1 }
          - { labels: '{alertname="SynodBackupTooOld", instance="failing"}', value: 1 }

  - name: clocks differ
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'synod_clock_timestamp_seconds{job="synod", instance="a"}', values: '40+60x20' }
      - { series: 'synod_clock_timestamp_seconds{job="synod", instance="b"}', values: '0+60x20' }
      - { series: 'synod_clock_offset_seconds{job="synod", instance="b"}', values: '0x20' }
      - { series: 'synod_host_clock_offset_seconds{job="synod", instance="b"}', values: '4x20' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodClockWrong", instance="a"}', value: 1 }
          - { labels: '{alertname="SynodClocksDiffer", instance="b"}', value: 1 }

  - name: a listed node has misbehaved
    interval: 1m
    input_series:
      - { series: 'synod_role{job="synod", instance="a", role="leader"}', values: '1x20' }
      - { series: 'synod_proofs{job="synod", instance="a"}', values: '1x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="SynodMisbehaviour"}', value: 1 }
