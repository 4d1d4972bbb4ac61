# All ports reject every client until this Job has created the users.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "dcache.name" . }}-users
  labels:
    {{- include "dcache.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # A Job is immutable, so it must be gone before `kubectl apply` can change it.
  ttlSecondsAfterFinished: 300
  template:
    metadata:
      labels:
        {{- include "dcache.labels" . | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      {{- include "dcache.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: users
          {{- include "dcache.jobContainer" . | nindent 10 }}
          args:
            - |
              until dcache user list; do sleep 2; done
              dcache user set admin --role admin --new-password-file /secrets/admin-password
              {{- range $user, $rules := include "dcache.users" . | fromYaml }}
              dcache user set {{ $user }} --role {{ $rules.role }} --new-password-file /secrets/{{ $user }}-password
                {{- range $rules.prefixes }} --prefix={{ . | replace "'" "'\\''" | replace "$" "$$" | squote }}{{ else }} --all-keys{{ end }}
              {{- end }}
          volumeMounts:
            - { name: secrets, mountPath: /secrets, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: {{ include "dcache.secretName" . }} }
