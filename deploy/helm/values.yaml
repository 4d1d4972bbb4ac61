# The name of the StatefulSet and the client Service. It defaults to the name of the release, or RELEASE-dcache in a subchart.
fullnameOverride: ''

image:
  # No image is published: build deploy/Dockerfile and push it to your registry.
  repository: dcache
  # The default is the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

# These two values are permanent.
mode: ecc
founders: 5

# The code of a new cluster. With 0, it follows from the founders and their zones: 2 + 1 for three, 3 + 2 for five,
# and 4 + 2 for more.
# Only `dcache cluster reshape` changes it later. These values may then stay, or follow it.
k: 0
m: 0

# The number of pods beyond the founders. Announce each with `dcache cluster add` first.
addedNodes: 0

# The number of zones. None gets more than its share of the pods, rounded up, even if a pod then stays pending.
# With 0, pods are spread where possible, and hosts need no zone label.
zones: 0

# Further node settings by flag name, such as `eviction: lru` (docs/reference/configuration.md).
settings: {}

# A node uses 90% of the memory limit minus 300 MiB for data. The memory request defaults to the limit.
resources:
  requests: { cpu: '1' }
  limits: { memory: 1600Mi }

storage:
  # By default, a new cluster gets what a full node needs for its journal and parity, which is 6Gi for the memory above,
  # and an upgrade keeps the installed size (docs/operations/kubernetes.md#volumes).
  # Set it if you use `helm template`.
  size: ''
  # Accepts a size that cannot hold a full node. `helm template` needs this once the claims have been grown.
  skipSizeCheck: false
  className: ''

auth:
  # A Secret with `cluster-secret`, and `NAME-password` for each user. Without it, `helm install` generates one.
  existingSecret: ''
  # The users besides `admin`. Each has a role, and optionally a list of key `prefixes`.
  users:
    app: { role: write }

tls:
  # A Secret with `tls.crt` and `tls.key` for the client and HTTP ports. The ServiceMonitor also needs `ca.crt`.
  existingSecret: ''

# A stopping node waits for any resync that depends on it. Killing it earlier can lose data.
terminationGracePeriodSeconds: 3600
podAnnotations: {}
priorityClassName: ''
nodeSelector: {}
tolerations: []
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  seccompProfile: { type: RuntimeDefault }

# The resources of the Jobs that set users and write backups.
jobResources:
  requests: { cpu: 100m, memory: 256Mi }

# These two need the Prometheus Operator. Set the labels by which your Prometheus selects them.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
alerts:
  enabled: false
  labels: {}

backup:
  enabled: false
  schedule: '0 3 * * *'
  # The number of files to keep.
  keep: 7
  # A backup that takes longer is cancelled, so that it cannot block later ones.
  deadlineSeconds: 7200
  # Without an existing claim, the chart creates one. Allow keep + 2 times the size of the data.
  existingClaim: ''
  size: 32Gi
  className: ''
