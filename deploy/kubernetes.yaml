# Five nodes in ecc mode, RS(3,2), for Kubernetes: any two may fail.
#
#     kubectl create secret generic dcache --from-literal=cluster-secret="$(openssl rand -hex 32)"
#     kubectl apply -f deploy/kubernetes.yaml
#
# Clients within the cluster: redis://dcache:7501, dcache:7701 for Sentinel clients (master name mymaster), and dcache:7101 for the
# library. The image is that of deploy/Dockerfile.
apiVersion: v1
kind: Service
metadata:
  name: dcache
  labels: { app: dcache }
spec:
  selector: { app: dcache }
  ports:
    - { name: client, port: 7101 }
    - { name: redis, port: 7501 }
    - { name: sentinel, port: 7701 }
---
# This service gives the nodes DNS names. They must resolve before any node is ready.
apiVersion: v1
kind: Service
metadata:
  name: dcache-nodes
  labels: { app: dcache }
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
    - { name: sentinel, port: 7701 }
---
# A drain may evict as many nodes at a time as the cluster tolerates.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dcache
spec:
  maxUnavailable: 2
  selector:
    matchLabels: { app: dcache }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dcache
  labels: { app: dcache }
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
      labels: { app: dcache }
    spec:
      # SIGTERM starts a graceful handover, which waits for any resync of another node. Killing the node earlier can lose data.
      # The hour is an upper bound: the cluster autoscaler waits 600 s by default, and a graceful node shutdown may allow only 15 s.
      terminationGracePeriodSeconds: 3600
      securityContext: { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: dcache }
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: dcache }
      containers:
        - name: dcache
          image: dcache
          # Otherwise Kubernetes pulls an untagged image from a registry, even if it was loaded manually.
          imagePullPolicy: IfNotPresent
          env:
            - name: DCACHE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: DCACHE_ADVERTISE_HOST
              value: $(DCACHE_ID).dcache-nodes
            # Pods have the label of their machine from Kubernetes 1.35 on. Without it each node is a zone of its own.
            - name: DCACHE_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - name: DCACHE_PEERS
              value: >-
                dcache-0=dcache-0.dcache-nodes:7201,dcache-1=dcache-1.dcache-nodes:7201,dcache-2=dcache-2.dcache-nodes:7201,dcache-3=dcache-3.dcache-nodes:7201,dcache-4=dcache-4.dcache-nodes:7201
            - { name: DCACHE_SUPERVISED, value: 'true' }
            - { name: DCACHE_K, value: '3' }
            - { name: DCACHE_M, value: '2' }
            - { name: DCACHE_MAX_MEMORY, value: 1gb }
            - { name: DCACHE_DATA_LISTEN, value: '0.0.0.0:7301' }
            - { name: DCACHE_REDIS_LISTEN, value: '0.0.0.0:7501' }
            - { name: DCACHE_SENTINEL_LISTEN, value: '0.0.0.0:7701' }
            # Sentinel clients get names that also resolve in other namespaces.
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: DCACHE_SENTINEL_ADVERTISE
              value: $(DCACHE_ID).dcache-nodes.$(POD_NAMESPACE).svc
            - name: DCACHE_SENTINEL_MASTER_ADVERTISE
              value: $(DCACHE_ID).dcache-nodes.$(POD_NAMESPACE).svc
            - { name: DCACHE_CLUSTER_SECRET_FILE, value: /secrets/cluster-secret }
            # This accepts unauthenticated plaintext clients from other pods. Remove it once there are users or certificates.
            - { name: DCACHE_INSECURE, value: 'true' }
          ports:
            - { name: client, containerPort: 7101 }
            - { name: control, containerPort: 7201 }
            - { name: data, containerPort: 7301 }
            - { name: http, containerPort: 7401 }
            - { name: redis, containerPort: 7501 }
            - { name: sentinel, containerPort: 7701 }
          # The delay lets every machine remove this pod from its endpoints.
          lifecycle: { preStop: { exec: { command: [sleep, '5'] } } }
          # Liveness checks that the process responds, regardless of its peers.
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Readiness checks that the node is in sync, so that the next one may be stopped.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: { cpu: '1', memory: 1300Mi }
            limits: { memory: 1600Mi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secrets, mountPath: /secrets, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: dcache }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # DCACHE_MAX_MEMORY, which a node writes when it is stopped, and the Raft log.
          requests: { storage: 2Gi }
