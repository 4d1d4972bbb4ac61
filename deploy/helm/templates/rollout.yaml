{{- $set := include "dcache.name" . -}}
{{- $name := printf "%s-rollout" $set -}}
{{- $account := "/var/run/secrets/kubernetes.io/serviceaccount" -}}
{{- /* `kubectl scale` may add pods later. */ -}}
{{- $pods := list -}}
{{- range until (int (.Files.Get "files/settings.yaml" | fromYaml).limits.nodes) -}}
{{- $pods = append $pods (printf "%s-%d" $set .) -}}
{{- end -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels:
    {{- include "dcache.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels:
    {{- include "dcache.labels" . | nindent 4 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $set }}] }
  - { apiGroups: [''], resources: [pods], verbs: [get], resourceNames: {{ toJson $pods }} }
  - { apiGroups: [''], resources: [pods/eviction], verbs: [create], resourceNames: {{ toJson $pods }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "dcache.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }} }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    {{- include "dcache.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: { dcache/rollout: {{ $set }} }
  template:
    metadata:
      labels:
        dcache/rollout: {{ $set }}
        {{- include "dcache.labels" . | nindent 8 }}
    spec:
      {{- include "dcache.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      containers:
        - name: rollout
          {{- include "dcache.container" . | nindent 10 }}
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { memory: 256Mi }
          env:
            - { name: STATEFUL_SET, value: {{ $set }} }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: TOKEN_FILE, value: {{ $account }}/token }
            - { name: NODE_EXTRA_CA_CERTS, value: {{ $account }}/ca.crt }
          command: [tini, --, node, --input-type=module, --eval]
          args:
            - |
              {{- .Files.Get "files/rollout.mjs" | trim | nindent 14 | replace "\n              \n" "\n\n" }}
