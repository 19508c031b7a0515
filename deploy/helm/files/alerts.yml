# Alerts. Each has a section of the same name in deploy/docs/runbook.md. promtool test rules alerts_test.yml
groups:
  - name: flotilla
    rules:
      - alert: FlotillaNodeDown
        expr: up{job="flotilla"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          runbook: deploy/docs/runbook.md#flotillanodedown
      - alert: FlotillaNodeNotInCluster
        expr: flotilla_member == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs and is in no cluster"
          runbook: deploy/docs/runbook.md#flotillanodenotincluster
      - alert: FlotillaNodeDead
        expr: max(flotilla_cluster_nodes{state="dead"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "the cluster does not hear from {{ $value }} of its nodes"
          runbook: deploy/docs/runbook.md#flotillanodedead
      - alert: FlotillaNoController
        expr: flotilla_controller_node_id == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no metadata leader"
          runbook: deploy/docs/runbook.md#flotillanocontroller
      - alert: FlotillaControllerFlapping
        expr: changes(flotilla_controller_node_id[15m]) > 3
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "the leader of the metadata changed {{ $value }} times in 15 minutes"
          runbook: deploy/docs/runbook.md#flotillacontrollerflapping
      - alert: FlotillaLeaderless
        expr: max(flotilla_leaderless_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader: produce and fetch requests fail"
          runbook: deploy/docs/runbook.md#flotillaleaderless
      - alert: FlotillaUnderReplicated
        expr: sum(flotilla_under_replicated_partitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have a replica that is missing or not in sync"
          runbook: deploy/docs/runbook.md#flotillaunderreplicated
      - alert: FlotillaLeadersFlapping
        expr: sum(increase(flotilla_raft_leader_changes_total[15m])) > 3 * sum(flotilla_raft_groups_led) + 3
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "leaders changed {{ $value | humanize }} times in 15 minutes, more than three times each"
          runbook: deploy/docs/runbook.md#flotillaleadersflapping
      - alert: FlotillaReplicasNotOpen
        expr: flotilla_partitions_not_open > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} are not open"
          runbook: deploy/docs/runbook.md#flotillareplicasnotopen
      - alert: FlotillaStorageFailed
        expr: time() - (flotilla_last_failure_timestamp_seconds > 0) < 3600
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} stopped with a fatal error within the last hour: {{ $labels.reason }}"
          runbook: deploy/docs/runbook.md#flotillastoragefailed
      - alert: FlotillaDiskFull
        expr: increase(flotilla_log_refused_disk_full_total[5m]) > 0
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses records: its disk is full"
          runbook: deploy/docs/runbook.md#flotilladiskfull
      - alert: FlotillaReclaimStalled
        expr: flotilla_disk_unreclaimed_bytes > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot free the space of deleted records"
          runbook: deploy/docs/runbook.md#flotillareclaimstalled
      - alert: FlotillaDiskUnfit
        expr: max by (instance, reason) (flotilla_disk_unfit) == 1
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} is too {{ $labels.reason }}; its leaderships move to other nodes"
          runbook: deploy/docs/runbook.md#flotilladiskunfit
      - alert: FlotillaDiskFillsUp
        expr: predict_linear(flotilla_disk_free_bytes[1h], 4 * 3600) < 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} is full in less than 4 hours"
          runbook: deploy/docs/runbook.md#flotilladiskfillsup
      - alert: FlotillaTieringFails
        expr: flotilla_tier_store_usable == 0 or flotilla_tier_failing_partitions > 0 or rate(flotilla_tier_request_failures_total[2m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the object store: its disk fills up, or old records are unreadable"
          runbook: deploy/docs/runbook.md#flotillatieringfails
      - alert: FlotillaFsyncSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(flotilla_fsync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "p99 fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook: deploy/docs/runbook.md#flotillafsyncslow
      - alert: FlotillaWritesStalled
        expr: rate(flotilla_rocksdb_stall_seconds_total[5m]) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "RocksDB on {{ $labels.instance }} stalls writes for {{ $value | humanizePercentage }} of the time"
          runbook: deploy/docs/runbook.md#flotillawritesstalled
      - alert: FlotillaBackgroundErrors
        expr: increase(flotilla_rocksdb_background_errors_total[10m]) > 0
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "RocksDB on {{ $labels.instance }} could not flush or compact"
          runbook: deploy/docs/runbook.md#flotillabackgrounderrors
      - alert: FlotillaRequestsSlow
        expr: histogram_quantile(0.99, sum by (instance, method, le) (rate(flotilla_request_seconds_bucket{method=~".*Produce"}[5m]))) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "p99 of {{ $labels.method }} on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook: deploy/docs/runbook.md#flotillarequestsslow
      - alert: FlotillaRequestsFail
        expr: sum by (instance) (rate(flotilla_requests_total{code=~"UNKNOWN|INTERNAL|UNAVAILABLE|DATA_LOSS"}[5m])) / sum by (instance) (rate(flotilla_requests_total[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls of {{ $labels.instance }} fail"
          runbook: deploy/docs/runbook.md#flotillarequestsfail
      - alert: FlotillaGroupStandsStill
        expr: max by (group, topic) (flotilla_consumer_group_standstill_seconds) > 600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "consumer group {{ $labels.group }} has made no progress on {{ $labels.topic }} for {{ $value | humanizeDuration }}, and has lag"
          runbook: deploy/docs/runbook.md#flotillagroupstandsstill
      - alert: FlotillaGroupFallsBehind
        expr: max by (group, topic) (flotilla_consumer_group_lag_seconds > 60 and deriv(flotilla_consumer_group_lag_seconds[10m]) > 0.05) unless max by (group, topic) (flotilla_consumer_group_standstill_seconds) > 300
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "consumer group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}, and the lag is growing"
          runbook: deploy/docs/runbook.md#flotillagroupfallsbehind
      - alert: FlotillaDeadLettersBlocked
        expr: max by (queue) (flotilla_queue_dead_letters_blocked) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "queue {{ $labels.queue }} cannot write its dead letters"
          runbook: deploy/docs/runbook.md#flotilladeadlettersblocked
      - alert: FlotillaQueueFull
        expr: max by (queue) (flotilla_queue_full) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "queue {{ $labels.queue }} has as many unfinished jobs as it can track, and reads no further records"
          runbook: deploy/docs/runbook.md#flotillaqueuefull
      # A failover moves the counter to another instance, so the totals are compared.
      - alert: FlotillaQueueLostJobs
        expr: delta((max by (queue) (flotilla_queue_lost_jobs_total))[1h:1m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "queue {{ $labels.queue }} has lost jobs in the last hour: their records were deleted before they were done"
          runbook: deploy/docs/runbook.md#flotillaqueuelostjobs
      - alert: FlotillaTransactionOpenLong
        expr: max by (topic) (flotilla_partition_oldest_open_transaction_seconds) > 900
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "a transaction has held back the readers of {{ $labels.topic }} for {{ $value | humanizeDuration }}"
          runbook: deploy/docs/runbook.md#flotillatransactionopenlong
      - alert: FlotillaConfigNotReloaded
        expr: flotilla_config_reload_success == 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "the configuration file of {{ $labels.instance }} is invalid; the previous settings stay in effect"
          runbook: deploy/docs/runbook.md#flotillaconfignotreloaded
      - alert: FlotillaCertificateEnds
        expr: flotilla_certificate_end_timestamp_seconds > 0 and flotilla_certificate_end_timestamp_seconds - time() < 30 * 86400
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "the certificate of the {{ $labels.port }} port of {{ $labels.instance }} expires in less than 30 days"
          runbook: deploy/docs/runbook.md#flotillacertificateends
      - alert: FlotillaCertificateNotTaken
        expr: flotilla_certificate_reload_success == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the new certificate of its {{ $labels.port }} port"
          runbook: deploy/docs/runbook.md#flotillacertificatenottaken
      - alert: FlotillaVersionsDiffer
        expr: count(count by (version) (flotilla_up_info)) > 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "nodes run {{ $value }} different versions: an upgrade was not finished"
          runbook: deploy/docs/runbook.md#flotillaversionsdiffer
      - alert: FlotillaGatewayDown
        expr: up{job="flotilla-gateway"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the Kafka gateway {{ $labels.instance }} is down"
          runbook: deploy/docs/runbook.md#flotillagatewaydown
      - alert: FlotillaGatewayRejectsConnections
        expr: increase(flotilla_gateway_connections_rejected_total[5m]) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "the Kafka gateway {{ $labels.instance }} has reached limits.max_connections"
          runbook: deploy/docs/runbook.md#flotillagatewayrejectsconnections
      - alert: FlotillaGatewayCertificateExpires
        expr: flotilla_gateway_certificate_expiry_seconds - time() < 30 * 86400
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "the certificate of the Kafka gateway {{ $labels.instance }} expires in less than 30 days"
          runbook: deploy/docs/runbook.md#flotillagatewaycertificateexpires
      - alert: FlotillaMirrorDown
        expr: up{job="flotilla-mirror"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the mirror {{ $labels.instance }} is down"
          runbook: deploy/docs/runbook.md#flotillamirrordown
      - alert: FlotillaMirrorLags
        expr: flotilla_mirror_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the copy of {{ $labels.topic }} is more than a minute behind"
          runbook: deploy/docs/runbook.md#flotillamirrorlags
      - alert: FlotillaMirrorOffsetsAreOld
        expr: time() - flotilla_mirror_offsets_timestamp_seconds > 300
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "the mirror {{ $labels.instance }} has copied no committed offsets for five minutes"
          runbook: deploy/docs/runbook.md#flotillamirroroffsetsareold
      - alert: FlotillaMirrorFailing
        expr: flotilla_mirror_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the mirror {{ $labels.instance }} has had errors for five minutes"
          runbook: deploy/docs/runbook.md#flotillamirrorfailing
      - alert: FlotillaMirrorStopped
        expr: flotilla_mirror_stopped == 1
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "the copy of {{ $labels.topic }} is stopped until an operator decides"
          runbook: deploy/docs/runbook.md#flotillamirrorstopped
      - alert: FlotillaMirrorHole
        expr: flotilla_mirror_holes > 0
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "the copy of {{ $labels.topic }} has a hole of the kind {{ $labels.kind }}"
          runbook: deploy/docs/runbook.md#flotillamirrorhole
      - alert: FlotillaBackupIsOld
        expr: time() - flotilla_backup_timestamp_seconds > 30 * 3600
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "the newest backup in {{ $labels.place }} is more than 30 hours old"
          runbook: deploy/docs/runbook.md#flotillabackupisold
