{{- if .Values.backup.enabled -}}
{{- $name := printf "%s-backup" (include "dcache.name" .) -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels:
    {{- include "dcache.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: {{ int .Values.backup.deadlineSeconds }}
      template:
        metadata:
          labels:
            {{- include "dcache.labels" . | nindent 12 }}
        spec:
          automountServiceAccountToken: false
          {{- include "dcache.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "dcache.jobContainer" . | nindent 14 }}
              # Old files are deleted only after a successful backup.
              args:
                - |
                  cd /backups
                  dcache backup --allow metadata "{{ $name }}-$(date -u +%Y%m%dT%H%M%SZ).rdb"
                  ls -r {{ $name }}-????????T??????Z.rdb | tail -n +{{ add1 .Values.backup.keep }} | xargs -r rm
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: secrets, mountPath: /secrets, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: {{ .Values.backup.existingClaim | default $name }} }
            {{- include "dcache.clusterSecretVolume" . | nindent 12 }}
{{- if not .Values.backup.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels:
    {{- include "dcache.labels" . | nindent 4 }}
  annotations: { helm.sh/resource-policy: keep }
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.className }}
  storageClassName: {{ . }}
  {{- end }}
  resources:
    requests: { storage: {{ .Values.backup.size }} }
{{- end }}
{{- end }}
