# Generated from deploy/helm by `npm run generate`.
# Five nodes in ecc mode, RS(3,2). Create the Secret first: see docs/operations/kubernetes.md#without-helm.
# Source: dcache/templates/disruption-budget.yaml
# A drain evicts one node at a time, which leaves any further redundancy for failures.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dcache
  labels:
    app.kubernetes.io/name: dcache
    app.kubernetes.io/instance: "dcache"
spec:
  maxUnavailable: 1
  # Two broken pods would otherwise keep each other on their hosts.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app: dcache }
---
# Source: dcache/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: dcache
  labels:
    app: dcache
    app.kubernetes.io/name: dcache
    app.kubernetes.io/instance: "dcache"
spec:
  ipFamilyPolicy: PreferDualStack
  selector: { app: dcache }
  ports:
    - { name: client, port: 7101 }
    - { name: redis, port: 7501 }
    - { name: redis-cluster, port: 7601 }
    - { name: sentinel, port: 7701 }
---
# Source: dcache/templates/services.yaml
# This Service gives the nodes DNS names. They must resolve before any node is ready.
# It has only the cluster's primary IP family, because Prometheus could otherwise scrape each node twice.
apiVersion: v1
kind: Service
metadata:
  name: dcache-nodes
  labels:
    app: dcache
    app.kubernetes.io/component: nodes
    app.kubernetes.io/name: dcache
    app.kubernetes.io/instance: "dcache"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: dcache }
  ports:
    - { name: client, port: 7101 }
    - { name: control, port: 7201 }
    - { name: data, port: 7301 }
    - { name: http, port: 7401 }
    - { name: redis, port: 7501 }
    - { name: redis-cluster, port: 7601 }
    - { name: sentinel, port: 7701 }
---
# Source: dcache/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dcache
  labels:
    app: dcache
    app.kubernetes.io/name: dcache
    app.kubernetes.io/instance: "dcache"
  annotations:
    dcache/shape: mode=ecc,founders=5,k=0,m=0
    dcache/disk-mib: "1140"
spec:
  serviceName: dcache-nodes
  replicas: 5
  podManagementPolicy: Parallel
  # Pods are replaced one at a time, each once the previous one is in sync.
  updateStrategy: { type: RollingUpdate }
  minReadySeconds: 5
  selector:
    matchLabels: { app: dcache }
  template:
    metadata:
      labels:
        app: dcache
        app.kubernetes.io/name: dcache
        app.kubernetes.io/instance: "dcache"
    spec:
      automountServiceAccountToken: false
      # Service links would add variables that start with DCACHE_.
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      # SIGTERM starts a graceful handover, which waits for any resync of another node. Killing the node earlier can lose data.
      terminationGracePeriodSeconds: 3600
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: dcache }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: dcache }
      containers:
        - name: dcache
          image: "dcache:latest"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          command: [tini, --, sh, -ec]
          # Pods have the zone label of their host from Kubernetes 1.35 on. Without it, the host is the zone.
          args: ['exec dcache node start --zone "${POD_ZONE:-$POD_HOST}"']
          env:
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: POD_HOST
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: POD_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - name: DCACHE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: DCACHE_ADVERTISE_HOST
              value: "$(DCACHE_ID).dcache-nodes"
            - name: DCACHE_CLUSTER_SECRET_FILE
              value: "/secrets/cluster-secret"
            - name: DCACHE_DATA_LISTEN
              value: "[::]:7301"
            - name: DCACHE_MAX_MEMORY
              value: "auto"
            - name: DCACHE_MODE
              value: "ecc"
            - name: DCACHE_PEERS
              value: "dcache-0=dcache-0.dcache-nodes:7201,dcache-1=dcache-1.dcache-nodes:7201,dcache-2=dcache-2.dcache-nodes:7201,dcache-3=dcache-3.dcache-nodes:7201,dcache-4=dcache-4.dcache-nodes:7201"
            - name: DCACHE_REDIS_ADVERTISE
              value: "$(DCACHE_ID).dcache-nodes.$(POD_NAMESPACE).svc"
            - name: DCACHE_REDIS_CLUSTER_LISTEN
              value: "[::]:7601"
            - name: DCACHE_REDIS_LISTEN
              value: "[::]:7501"
            - name: DCACHE_SENTINEL_ADVERTISE
              value: "$(DCACHE_ID).dcache-nodes.$(POD_NAMESPACE).svc"
            - name: DCACHE_SENTINEL_LISTEN
              value: "[::]:7701"
            - name: DCACHE_SENTINEL_MASTER_ADVERTISE
              value: "$(DCACHE_ID).dcache-nodes.$(POD_NAMESPACE).svc"
            - name: DCACHE_SUPERVISED
              value: "true"
          ports:
            - { name: client, containerPort: 7101 }
            - { name: control, containerPort: 7201 }
            - { name: data, containerPort: 7301 }
            - { name: http, containerPort: 7401 }
            - { name: redis, containerPort: 7501 }
            - { name: redis-cluster, containerPort: 7601 }
            - { name: sentinel, containerPort: 7701 }
          # The delay lets every machine remove this pod from its endpoints.
          lifecycle: { preStop: { exec: { command: [sleep, '5'] } } }
          # Liveness checks that the process responds, regardless of its peers.
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: HTTP }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Readiness checks that the node is in sync, so that the next one may be stopped.
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTP }
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            limits:
              memory: 1600Mi
            requests:
              cpu: "1"
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secrets, mountPath: /secrets, readOnly: true }
      volumes:
        - name: secrets
          secret:
            secretName: dcache
            items: [{ key: cluster-secret, path: cluster-secret }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 2Gi }
---
# Source: dcache/templates/users-job.yaml
# The Redis ports reject every client until this Job has created the users.
apiVersion: batch/v1
kind: Job
metadata:
  name: dcache-users
  labels:
    app.kubernetes.io/name: dcache
    app.kubernetes.io/instance: "dcache"
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # A Job is immutable, so it must be gone before `kubectl apply` can change it.
  ttlSecondsAfterFinished: 300
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dcache
        app.kubernetes.io/instance: "dcache"
    spec:
      automountServiceAccountToken: false
      # Service links would add variables that start with DCACHE_.
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      restartPolicy: Never
      containers:
        - name: users
          image: "dcache:latest"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
          env:
            - { name: DCACHE_ENDPOINTS, value: 'dcache:7101' }
            - { name: DCACHE_CLUSTER_SECRET_FILE, value: /secrets/cluster-secret }
          command: [tini, -g, --, sh, -ec]
          args:
            - |
              until dcache user list; do sleep 2; done
              dcache user set admin --role admin --new-password-file /secrets/admin-password
              dcache user set app --role write --new-password-file /secrets/app-password --all-keys
          volumeMounts:
            - { name: secrets, mountPath: /secrets, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: dcache }
