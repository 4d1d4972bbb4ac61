{{- if .Values.alerts.enabled -}}
{{- if not .Values.serviceMonitor.enabled -}}
{{- fail "alerts.enabled needs serviceMonitor.enabled, whose labels the rules select" -}}
{{- end -}}
{{- $name := include "dcache.name" . -}}
{{- /* Every selector is restricted to this release, so that two releases do not alert for each other. */ -}}
{{- $scope := printf `namespace="%s",service="%s-nodes"` .Release.Namespace $name -}}
{{- $spec := .Files.Get "files/alerts.yaml" | fromYaml -}}
{{- range $spec.groups -}}
{{- range .rules -}}
{{- $expr := regexReplaceAll `\b(dcache_\w+|up)\b` .expr (printf "${1}{%s}" $scope) | replace "}{" "," -}}
{{- $_ := set . "expr" $expr -}}
{{- $_ := merge .labels (dict "namespace" $.Release.Namespace "service" (printf "%s-nodes" $name)) -}}
{{- end -}}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- merge (dict) .Values.alerts.labels (include "dcache.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  {{- toYaml $spec | nindent 2 }}
{{- end }}
