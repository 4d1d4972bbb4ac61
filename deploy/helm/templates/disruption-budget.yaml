# A drain evicts one node at a time, which leaves any further redundancy for failures.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "dcache.name" . }}
  labels:
    {{- include "dcache.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  {{- if semverCompare ">=1.27.0-0" .Capabilities.KubeVersion.Version }}
  # Two broken pods would otherwise keep each other on their hosts.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels: { app: {{ include "dcache.name" . }} }
