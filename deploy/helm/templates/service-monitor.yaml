{{- if .Values.serviceMonitor.enabled -}}
{{- $name := include "dcache.name" . -}}
# The Prometheus Operator reads the user name from a Secret too.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-metrics-user
  labels:
    {{- include "dcache.labels" . | nindent 4 }}
data:
  username: {{ b64enc "metrics" }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- merge (dict) .Values.serviceMonitor.labels (include "dcache.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  # The alert rules and the Grafana dashboard expect the job "dcache".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: { app: {{ $name }}, app.kubernetes.io/component: nodes }
  endpoints:
    {{- /* Each worker has its own metrics, and is named by its node ID. */}}
    {{- range untilStep 1 (include "dcache.workers" . | add1 | int) 1 }}
    {{- $suffix := eq . 1 | ternary "" (printf "-w%d" .) }}
    - port: http{{ $suffix }}
      interval: {{ $.Values.serviceMonitor.interval }}
      basicAuth:
        username: { name: {{ $name }}-metrics-user, key: username }
        password: { name: {{ include "dcache.secretName" $ }}, key: metrics-password }
      relabelings:
        - { action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance, replacement: '${1}{{ $suffix }}' }
      {{- with $.Values.tls.existingSecret }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}.{{ $.Release.Namespace }}.svc
        ca:
          secret: { name: {{ . }}, key: ca.crt }
      {{- end }}
    {{- end }}
{{- end }}
