{{/*
Pod names are node IDs, which have at most 32 characters. A subchart adds its own name, because the parent chart may use
the release's. An installation that already has the plain name keeps it, and with it its volumes.
*/}}
{{- define "dcache.name" -}}
{{- $name := .Values.fullnameOverride | default .Release.Name -}}
{{- if and (not .Values.fullnameOverride) (contains "/charts/" .Template.BasePath) (not (contains .Chart.Name $name)) -}}
{{- $namespace := .Release.Namespace -}}
{{- $suffixed := printf "%s-%s" $name (lower .Chart.Name) -}}
{{- $set := lookup "apps/v1" "StatefulSet" $namespace $name -}}
{{- $isPlain := dig "metadata" "annotations" "dcache/shape" "" $set -}}
{{- /* After `helm uninstall`, only the claims and a generated Secret remain. */ -}}
{{- $claim := lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-0" $name) -}}
{{- if and $claim (not $set) (not (lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-0" $suffixed))) -}}
{{- $isPlain = lookup "v1" "Secret" $namespace $name | dig "data" "cluster-secret" "" -}}
{{- if and (not $isPlain) .Values.auth.existingSecret -}}
{{- fail (printf "the claim data-%s-0 may hold an earlier cluster; set fullnameOverride to %s to use it, or else to %s" $name $name $suffixed) -}}
{{- end -}}
{{- end -}}
{{- if not $isPlain }}{{ $name = $suffixed }}{{ end -}}
{{- end -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,28}$" $name) -}}
{{- fail (printf "the name %q must start with a letter and have at most 29 letters, digits and dashes; set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{- define "dcache.shape" -}}
{{ printf "mode=%s,founders=%d,k=%d,m=%d" .Values.mode (int .Values.founders) (int .Values.k) (int .Values.m) }}
{{- end }}

{{/* Selectors use the label `app` instead, which the pods of Jobs must not have. */}}
{{- define "dcache.labels" -}}
app.kubernetes.io/name: dcache
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "dcache.secretName" -}}
{{ .Values.auth.existingSecret | default (include "dcache.name" .) }}
{{- end }}

{{/* All users except admin, as a YAML map. */}}
{{- define "dcache.users" -}}
{{- $users := deepCopy (.Values.auth.users | default dict) -}}
{{- if or (hasKey $users "admin") (hasKey $users "metrics") -}}
{{- fail "auth.users cannot contain admin or metrics, which the chart defines; choose another name" -}}
{{- end -}}
{{- if .Values.serviceMonitor.enabled -}}
{{- $_ := set $users "metrics" (dict "role" "read" "prefixes" (list "dcache-metrics:")) -}}
{{- end -}}
{{- toYaml $users -}}
{{- end }}

{{/* The fields that all pods share. */}}
{{- define "dcache.pod" -}}
# Service links would add variables that start with DCACHE_.
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field, $value := dict "imagePullSecrets" .Values.image.pullSecrets "nodeSelector" .Values.nodeSelector "tolerations" .Values.tolerations }}
{{- with $value }}
{{ $field }}:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "dcache.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
{{- end }}

{{/* A container that runs a script of dcache commands against the cluster. */}}
{{- define "dcache.jobContainer" -}}
{{ include "dcache.container" . }}
resources:
  {{- toYaml .Values.jobResources | nindent 2 }}
env:
  - { name: DCACHE_ENDPOINTS, value: '{{ include "dcache.name" . }}:7101' }
  - { name: DCACHE_CLUSTER_SECRET_FILE, value: /secrets/cluster-secret }
command: [tini, -g, --, sh, -ec]
{{- end }}

{{- define "dcache.clusterSecretVolume" -}}
- name: secrets
  secret:
    secretName: {{ include "dcache.secretName" . }}
    items: [{ key: cluster-secret, path: cluster-secret }]
{{- end }}

{{- /* The workers of a pod. Their ports follow those of the first. */ -}}
{{- define "dcache.workers" -}}
{{- get .Values.settings "workers" | default 1 | int -}}
{{- end -}}
