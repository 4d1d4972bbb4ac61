# Copied from deploy/alerts.yaml by `npm run generate`.
# Alerts for Prometheus. Each links to its runbook in docs/operations/alerts.md. The rules expect the scrape job "dcache".
groups:
  - name: dcache
    rules:
      - alert: DcacheNodeDown
        expr: up{job="dcache"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is unreachable'
          runbook: docs/operations/alerts.md#dcachenodedown
      - alert: DcacheNoLeader
        expr: dcache_raft_has_leader == 0 unless dcache_loading == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has no Raft leader'
          runbook: docs/operations/alerts.md#dcachenoleader
      - alert: DcacheLessRedundant
        expr: dcache_groups_in_sync < dcache_groups
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'some groups have reduced redundancy'
          runbook: docs/operations/alerts.md#dcachelessredundant
      - alert: DcacheDataLost
        expr: dcache_lost_groups > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} groups have lost more shards than the erasure code tolerates'
          runbook: docs/operations/alerts.md#dcachedatalost
      - alert: DcacheLossNotAcknowledged
        expr: dcache_loss_unacknowledged_groups > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'unacknowledged data loss: a cold start, a rollback to disk or a declared loss ({{ $labels.loss }})'
          runbook: docs/operations/alerts.md#dcachelossnotacknowledged
      - alert: DcacheRequestsFail
        expr: >-
          sum by (job) (rate(dcache_requests_total{code=~"NO_LEADER|NOT_ENOUGH_NODES|OVERLOADED|DEADLINE_EXCEEDED|OUTCOME_UNKNOWN|ECC_UNDECODABLE|INTERNAL|INTERNAL_NOT_APPLIED|QUARANTINED"}[5m]))
          > 0.01 * sum by (job) (rate(dcache_requests_total[5m]))
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'more than 1% of requests fail'
          runbook: docs/operations/alerts.md#dcacherequestsfail
      - alert: DcacheInternalError
        expr: increase(dcache_internal_errors_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has met a bug in dcache (scope {{ $labels.scope }})'
          runbook: docs/operations/alerts.md#dcacheinternalerror
      - alert: DcacheQuarantine
        expr: max by (job) (dcache_quarantines) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} keys or jobs are quarantined after internal errors'
          runbook: docs/operations/alerts.md#dcachequarantine
      - alert: DcacheSuspectCopy
        expr: max by (job) (dcache_suspect_copies) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} copies are still suspect after internal errors'
          runbook: docs/operations/alerts.md#dcachesuspectcopy
      - alert: DcachePartitionStopped
        expr: max by (job) (dcache_stopped_partitions) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} partitions have stopped after internal errors'
          runbook: docs/operations/alerts.md#dcachepartitionstopped
      - alert: DcacheSlowNode
        expr: max by (job, peer, cause) (max_over_time(dcache_peer_suspect[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.peer }} is much slower than its peers, or keeps failing ({{ $labels.cause }})'
          runbook: docs/operations/alerts.md#dcacheslownode
      - alert: DcacheCrashLoop
        expr: max by (job, peer) (max_over_time(dcache_peer_recent_restarts[1m])) >= 3
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.peer }} has restarted {{ $value }} times, less than ten minutes apart'
          runbook: docs/operations/alerts.md#dcachecrashloop
      - alert: DcacheSaturated
        expr: rate(dcache_saturated_seconds_total[3m]) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is saturated, so requests wait for its main thread'
          runbook: docs/operations/alerts.md#dcachesaturated
      - alert: DcacheWritesRefused
        expr: increase(dcache_refused_writes_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} rejects writes: a node is at its --max-memory'
          runbook: docs/operations/alerts.md#dcachewritesrefused
      - alert: DcacheMemoryAlmostFull
        expr: dcache_writable_bytes < 0.15 * dcache_capacity_bytes and dcache_writable_bytes < 0.04 * dcache_capacity_bytes + 33554432
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has little of its capacity left, and will then refuse writes'
          runbook: docs/operations/alerts.md#dcachememoryalmostfull
      - alert: DcacheDiskTooSmall
        expr: dcache_disk_bytes{of="needed"} > ignoring(of) dcache_disk_bytes{of="free"}
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has too little disk space for its values'
          runbook: docs/operations/alerts.md#dcachedisktoosmall
      - alert: DcacheValuesNotOnDisk
        expr: dcache_unsaved_groups > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has values that are not on disk and would be lost in a power failure'
          runbook: docs/operations/alerts.md#dcachevaluesnotondisk
      - alert: DcacheFilesLost
        expr: dcache_lost_files > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has lost files of its data directory, and would restart without its data'
          runbook: docs/operations/alerts.md#dcachefileslost
      - alert: DcacheDamagedShards
        expr: increase(dcache_scrubbed_shards_total{finding="unmended"}[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has found corrupt shards that it could not repair'
          runbook: docs/operations/alerts.md#dcachedamagedshards
      - alert: DcacheCertificateEnds
        expr: dcache_certificate_days_left < 14
        labels: { severity: warning }
        annotations:
          summary: 'a certificate of {{ $labels.instance }} expires in {{ $value }} days'
          runbook: docs/operations/alerts.md#dcachecertificateends
      - alert: DcacheExpiryPaused
        expr: dcache_expiry_paused == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'no key expires at {{ $labels.instance }}, because pause-expiry is set'
          runbook: docs/operations/alerts.md#dcacheexpirypaused
      - alert: DcacheWrongPasswords
        expr: increase(dcache_failed_logins_total[5m]) > 50
        labels: { severity: warning }
        annotations:
          summary: 'repeated failed logins on {{ $labels.instance }}'
          runbook: docs/operations/alerts.md#dcachewrongpasswords
