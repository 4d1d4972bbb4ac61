# Cases for `promtool test rules`.
rule_files: [../../deploy/alerts.yaml]
tests:
  - name: sustained saturation alerts until it ends, but a burst or an occasional wait does not
    interval: 1m
    input_series:
      - series: dcache_saturated_seconds_total{job="dcache", instance="sustained"}
        values: 0+55x10 550x10
      - series: dcache_saturated_seconds_total{job="dcache", instance="burst"}
        values: 0x5 60+60x2 180x12
      - series: dcache_saturated_seconds_total{job="dcache", instance="occasional"}
        values: 0+20x20
    alert_rule_test:
      - { alertname: DcacheSaturated, eval_time: 4m }
      - alertname: DcacheSaturated
        eval_time: 9m
        exp_alerts:
          - exp_labels: { severity: warning, job: dcache, instance: sustained }
            exp_annotations:
              summary: sustained is saturated, so requests wait for its main thread
              runbook: docs/operations/alerts.md#dcachesaturated
      - { alertname: DcacheSaturated, eval_time: 13m }
  - name: a node that stays slow or relapses alerts once for all observers, but a single incident does not
    interval: 1m
    input_series:
      - series: dcache_peer_suspect{job="dcache", instance="a", peer="n3", cause="disk", decision="excluded"}
        values: 1 1 1 stale 1 1 1 1 stale
      - series: dcache_peer_suspect{job="dcache", instance="b", peer="n3", cause="disk", decision="excluded"}
        values: 1 1 1 stale 1 1 1 1 stale
      - series: dcache_peer_suspect{job="dcache", instance="a", peer="n4", cause="cpu", decision="other-node"}
        values: 1 1 stale
    alert_rule_test:
      - { alertname: DcacheSlowNode, eval_time: 4m }
      - alertname: DcacheSlowNode
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: dcache, peer: n3, cause: disk }
            exp_annotations:
              summary: n3 is much slower than its peers, or keeps failing (disk)
              runbook: docs/operations/alerts.md#dcacheslownode
      - { alertname: DcacheSlowNode, eval_time: 11m }
  - name: a third restart alerts once for all observers
    interval: 1m
    input_series:
      - series: dcache_peer_recent_restarts{job="dcache", instance="a", peer="n3"}
        values: 0 1 2 3 0 0
      - series: dcache_peer_recent_restarts{job="dcache", instance="b", peer="n3"}
        values: 0 1 2 3 0 0
    alert_rule_test:
      - { alertname: DcacheCrashLoop, eval_time: 2m }
      - alertname: DcacheCrashLoop
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, job: dcache, peer: n3 }
            exp_annotations:
              summary: n3 has restarted 3 times, less than ten minutes apart
              runbook: docs/operations/alerts.md#dcachecrashloop
      - { alertname: DcacheCrashLoop, eval_time: 5m }
