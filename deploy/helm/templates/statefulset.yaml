{{- $name := include "dcache.name" . -}}
{{- $isEcc := eq .Values.mode "ecc" -}}
{{- $scheme := empty .Values.tls.existingSecret | ternary "HTTP" "HTTPS" -}}

{{- include "dcache.checkShape" . -}}
{{- $shape := include "dcache.shape" . -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $annotations := dig "metadata" "annotations" dict $set -}}
{{- /* A cluster exists for as long as its claims do. They and the Secret outlive the StatefulSet. */ -}}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) -}}
{{- $kept := and $claim (lookup "v1" "Secret" .Release.Namespace $name | dig "metadata" "annotations" "dcache/shape" "") -}}
{{- $installed := get $annotations "dcache/shape" | default $kept | default $shape -}}
{{- $founding := regexReplaceAll ",k=.*" $installed "" -}}
{{- if ne $founding (regexReplaceAll ",k=.*" $shape "") -}}
{{- fail (printf "the cluster was founded with %s, which cannot change; use addedNodes to scale out" $founding) -}}
{{- end -}}
{{- /* Only a reshape gives a cluster a code that is wider than its founders. Its nodes then take the code from it. */ -}}
{{- $isWidened := gt (add .Values.k .Values.m) (int .Values.founders) -}}
{{- if and $isWidened (not $claim) (not (hasKey $annotations "dcache/shape")) -}}
{{- fail "k + m must not exceed founders in a new cluster" -}}
{{- end -}}

{{- $replicas := add .Values.founders .Values.addedNodes -}}
{{- $peers := list -}}
{{- range until (int .Values.founders) -}}
{{- $peers = append $peers (printf "%s-%d=%s-%d.%s-nodes:7201" $name . $name . $name) -}}
{{- end -}}
{{- /* Redis Cluster and Sentinel clients get names that also resolve in other namespaces. */ -}}
{{- $host := printf "$(DCACHE_ID).%s-nodes" $name -}}
{{- $clientHost := printf "%s.$(POD_NAMESPACE).svc" $host -}}
{{- $settings := dict
  "mode" .Values.mode
  "peers" (join "," $peers)
  "supervised" true
  "max-memory" "auto"
  "cluster-secret-file" "/secrets/cluster-secret"
  "advertise-host" $host
  "redis-listen" "[::]:7501"
  "redis-cluster-listen" "[::]:7601"
  "sentinel-listen" "[::]:7701"
  "redis-advertise" $clientHost
  "sentinel-advertise" $clientHost
  "sentinel-master-advertise" $clientHost
-}}
{{- if $isEcc }}{{ $_ := set $settings "data-listen" "[::]:7301" }}{{ end -}}
{{- if and .Values.k (not $isWidened) }}{{ $settings = merge $settings (dict "k" .Values.k "m" .Values.m) }}{{ end -}}
{{- if .Values.tls.existingSecret -}}
{{- $settings = merge $settings (dict "tls-cert" "/tls/tls.crt" "tls-key" "/tls/tls.key") -}}
{{- end -}}
{{- range $flag, $value := .Values.settings -}}
{{- if or (has $flag (list "id" "mode" "peers" "nodes" "k" "m" "zone" "data-dir" "cluster-secret-file")) (hasSuffix "listen" $flag) (hasPrefix "node-tls-" $flag) -}}
{{- fail (printf "settings.%s is set by the chart; remove it" $flag) -}}
{{- end -}}
{{- /* Helm reads an unquoted `on` or `off` as a boolean, which only switches accept. */ -}}
{{- if and (kindIs "bool" $value) (not (has $flag (list "insecure" "redis-hang-up" "replace" "supervised"))) -}}
{{- $value = ternary "on" "off" $value -}}
{{- end -}}
{{- $_ := set $settings $flag $value -}}
{{- end -}}
{{- include "dcache.checkSettings" (dict "root" . "settings" $settings) -}}
{{- include "dcache.checkMemory" (dict "root" . "settings" $settings "installed" $set) -}}
{{- include "dcache.checkClaimTemplate" (dict "root" . "installed" $set) -}}

{{- /*
A new volume also holds the parity, of which no default code has more than RS(3,2). It has a tenth more for its file
system, and 512 MiB for the Raft log of each worker.
*/ -}}
{{- $copies := addf 1 (divf (.Values.m | default 2) (.Values.k | default 3)) -}}
{{- $diskMib := include "dcache.diskMib" (dict "root" . "settings" $settings "persist" "everysec" "copies" $copies) | int64 -}}
{{- $newSize := divf (addf (mulf $diskMib 1.1) (mul 512 (include "dcache.workers" .))) 1024 | ceil | int64 | printf "%dGi" -}}
{{- range dig "spec" "volumeClaimTemplates" list $set }}{{ $newSize = .spec.resources.requests.storage }}{{ end -}}
{{- $newSize = .Values.storage.size | default $newSize -}}
{{- /* Claims may have been grown since they were created. */ -}}
{{- $size := dig "spec" "resources" "requests" "storage" $newSize $claim -}}
{{- $sizeMib := div (include "dcache.bytes" $size) 1048576 -}}

{{- /* A cluster that was founded before the journal became the default keeps `stop` until its disks have room. */ -}}
{{- $journalMib := include "dcache.diskMib" (dict "root" . "settings" (omit $settings "persist") "persist" "everysec") | int64 -}}
{{- $awaitsJournal := and (or $set $claim) (ne (get $annotations "dcache/default-persist") "everysec") (gt $journalMib $sizeMib) -}}
{{- $defaultPersist := empty $awaitsJournal | ternary "everysec" "stop" -}}
{{- $diskMib = include "dcache.diskMib" (dict "root" . "settings" $settings "persist" $defaultPersist) | int64 -}}

{{- /* An upgrade that needs no more space than before is never refused. */ -}}
{{- $needsMore := or (empty $annotations) (gt $diskMib (get $annotations "dcache/disk-mib" | default $diskMib | int64)) -}}
{{- if and (not .Values.storage.skipSizeCheck) $needsMore (gt $diskMib $sizeMib) -}}
{{- $remedy := empty (or $set $claim) | ternary "raise storage.size" (printf "grow each claim first: kubectl edit pvc -n %s -l app=%s" .Release.Namespace $name) -}}
{{- fail (printf "a full node needs %dMi of disk, and its volume has %s; %s" $diskMib $size $remedy) -}}
{{- end -}}

apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    app: {{ $name }}
    {{- include "dcache.labels" . | nindent 4 }}
  annotations:
    dcache/shape: {{ $shape }}
    dcache/disk-mib: {{ quote $diskMib }}
    dcache/default-persist: {{ $defaultPersist }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $replicas }}
  podManagementPolicy: Parallel
  # A RollingUpdate would stop a pod while others are down. The Deployment {{ $name }}-rollout replaces them instead.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app: {{ $name }} }
  template:
    metadata:
      labels:
        app: {{ $name }}
        {{- include "dcache.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      {{- include "dcache.pod" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      # SIGTERM starts a graceful handover, which waits for any resync of another node. Killing the node earlier can lose data.
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: {{ $name }} }
          {{- if .Values.zones }}
          # This spreads the pods evenly below the cap.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: { app: {{ $name }} }
          {{- end }}
      # There is only one constraint, because `kubectl apply` merges those with the same topologyKey.
      topologySpreadConstraints:
        {{- with .Values.zones }}
        # This caps the pods per zone: with fewer zones than minDomains, the skew is counted from 0. A required even spread
        # would keep the pods of healthy zones pending while another zone is down.
        - maxSkew: {{ divf $replicas . | ceil | int }}
          topologyKey: topology.kubernetes.io/zone
          minDomains: 1000
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app: {{ $name }} }
        {{- else }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: {{ $name }} }
        {{- end }}
      containers:
        - name: dcache
          {{- include "dcache.container" . | nindent 10 }}
          command: [tini, --, sh, -ec]
          {{- if $isEcc }}
          # Pods have the zone label of their host from Kubernetes 1.35 on. Without it, the host is the zone.
          args: ['exec dcache node start --zone "${POD_ZONE:-$POD_HOST}"']
          {{- else }}
          args: [exec dcache node start]
          {{- end }}
          env:
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: POD_HOST
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: POD_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - name: DCACHE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- range $flag, $value := $settings }}
            - name: DCACHE_{{ $flag | upper | replace "-" "_" }}
              value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
            {{- end }}
          ports:
            - { name: client, containerPort: 7101 }
            - { name: control, containerPort: 7201 }
            - { name: data, containerPort: 7301 }
            - { name: http, containerPort: 7401 }
            {{- range untilStep 2 (include "dcache.workers" . | add1 | int) 1 }}
            - { name: http-w{{ . }}, containerPort: {{ add 7400 . }} }
            {{- end }}
            - { name: redis, containerPort: 7501 }
            - { name: redis-cluster, containerPort: 7601 }
            - { name: sentinel, containerPort: 7701 }
          # The delay lets every machine remove this pod from its endpoints.
          lifecycle: { preStop: { exec: { command: [sleep, '5'] } } }
          # Liveness checks that the process responds, regardless of its peers.
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Readiness checks that the node is in sync, so that the next one may be stopped.
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secrets, mountPath: /secrets, readOnly: true }
            {{- if .Values.tls.existingSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
      volumes:
        {{- include "dcache.clusterSecretVolume" . | nindent 8 }}
        {{- with .Values.tls.existingSecret }}
        - name: tls
          secret: { secretName: {{ . }} }
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ $newSize }} }
