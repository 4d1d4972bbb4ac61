{{- $name := include "dcache.name" . -}}
{{- if .Values.auth.existingSecret -}}
{{- /* An API server returns a list even if it has no items, whereas `helm template` gets nothing. */ -}}
{{- else if not (lookup "v1" "Secret" .Release.Namespace "") -}}
# No Secret is rendered without access to the cluster, because new values would replace those of the running nodes.
# The pods wait for the Secret {{ $name }}. Create it once: see docs/operations/kubernetes.md#without-helm.
{{- else -}}
{{- /* An upgrade keeps the existing values: a node with a new cluster secret could not rejoin. */ -}}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict -}}
{{- $keys := list "cluster-secret" "admin-password" -}}
{{- range keys (include "dcache.users" . | fromYaml) -}}
{{- $keys = append $keys (printf "%s-password" .) -}}
{{- end -}}
{{- range $keys -}}
{{- $_ := set $data . (get $data . | default (randAlphaNum 48 | b64enc)) -}}
{{- end -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "dcache.labels" . | nindent 4 }}
  # The volumes outlive the release, so their credentials do too.
  annotations:
    helm.sh/resource-policy: keep
    dcache/shape: {{ include "dcache.shape" . }}
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
