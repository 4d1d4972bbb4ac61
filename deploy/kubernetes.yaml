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
# Source: dcache/templates/rollout.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dcache-rollout
  labels:
    app.kubernetes.io/name: dcache
    app.kubernetes.io/instance: "dcache"
---
# Source: dcache/templates/rollout.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dcache-rollout
  labels:
    app.kubernetes.io/name: dcache
    app.kubernetes.io/instance: "dcache"
rules:
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [dcache] }
  - { apiGroups: [''], resources: [pods], verbs: [get], resourceNames: ["dcache-0","dcache-1","dcache-2","dcache-3","dcache-4","dcache-5","dcache-6","dcache-7","dcache-8","dcache-9","dcache-10","dcache-11","dcache-12","dcache-13","dcache-14","dcache-15","dcache-16","dcache-17","dcache-18","dcache-19","dcache-20","dcache-21","dcache-22","dcache-23","dcache-24","dcache-25","dcache-26","dcache-27","dcache-28","dcache-29","dcache-30","dcache-31","dcache-32","dcache-33","dcache-34","dcache-35","dcache-36","dcache-37","dcache-38","dcache-39","dcache-40","dcache-41","dcache-42","dcache-43","dcache-44","dcache-45","dcache-46","dcache-47","dcache-48","dcache-49","dcache-50","dcache-51","dcache-52","dcache-53","dcache-54","dcache-55","dcache-56","dcache-57","dcache-58","dcache-59","dcache-60","dcache-61","dcache-62"] }
  - { apiGroups: [''], resources: [pods/eviction], verbs: [create], resourceNames: ["dcache-0","dcache-1","dcache-2","dcache-3","dcache-4","dcache-5","dcache-6","dcache-7","dcache-8","dcache-9","dcache-10","dcache-11","dcache-12","dcache-13","dcache-14","dcache-15","dcache-16","dcache-17","dcache-18","dcache-19","dcache-20","dcache-21","dcache-22","dcache-23","dcache-24","dcache-25","dcache-26","dcache-27","dcache-28","dcache-29","dcache-30","dcache-31","dcache-32","dcache-33","dcache-34","dcache-35","dcache-36","dcache-37","dcache-38","dcache-39","dcache-40","dcache-41","dcache-42","dcache-43","dcache-44","dcache-45","dcache-46","dcache-47","dcache-48","dcache-49","dcache-50","dcache-51","dcache-52","dcache-53","dcache-54","dcache-55","dcache-56","dcache-57","dcache-58","dcache-59","dcache-60","dcache-61","dcache-62"] }
---
# Source: dcache/templates/rollout.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dcache-rollout
  labels:
    app.kubernetes.io/name: dcache
    app.kubernetes.io/instance: "dcache"
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: dcache-rollout }
subjects:
  - { kind: ServiceAccount, name: dcache-rollout }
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
# Source: dcache/templates/rollout.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dcache-rollout
  labels:
    app.kubernetes.io/name: dcache
    app.kubernetes.io/instance: "dcache"
spec:
  selector:
    matchLabels: { dcache/rollout: dcache }
  template:
    metadata:
      labels:
        dcache/rollout: dcache
        app.kubernetes.io/name: dcache
        app.kubernetes.io/instance: "dcache"
    spec:
      # Service links would add variables that start with DCACHE_.
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: dcache-rollout
      containers:
        - name: rollout
          image: "dcache:latest"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { memory: 256Mi }
          env:
            - { name: STATEFUL_SET, value: dcache }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: TOKEN_FILE, value: /var/run/secrets/kubernetes.io/serviceaccount/token }
            - { name: NODE_EXTRA_CA_CERTS, value: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt }
          command: [tini, --, node, --input-type=module, --eval]
          args:
            - |
              /**
               * Replaces the outdated pods of a StatefulSet, each only while all others are ready. Kubernetes' own rolling update does
               * not wait for the others if pods start in parallel, as those of a quorum must.
               *
               * Pods are evicted instead of deleted, so the disruption budget also excludes a concurrent drain. The chart passes this
               * file to `node --eval`, so that it works with the image of any release.
               */
              import { readFileSync } from 'node:fs';
              import { setTimeout } from 'node:timers/promises';
              /** A pod is evicted once two checks in a row have chosen it, which lets Services learn of the previous one. */
              const CHECK_MS = 5_000;
              const REQUEST_TIMEOUT_MS = 10_000;
              const isReady = (pod) =>
                pod?.metadata.deletionTimestamp === undefined &&
                pod?.status?.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True') === true;
              const isStopped = (pod) => !isReady(pod) && !pod.status?.containerStatuses?.some(({ state }) => state?.running);
              /** Returns the pod to evict now, if any. `pods` has an entry for each replica, which is undefined if it is missing. */
              export function planEviction(pods, revision) {
                const outdated = pods.filter(
                  (pod) => pod && !pod.metadata.deletionTimestamp && pod.metadata.labels['controller-revision-hash'] !== revision,
                );
                return (
                  outdated.findLast(isStopped) ?? outdated.findLast((pod) => pods.every((other) => other === pod || isReady(other)))
                );
              }
              async function run({ STATEFUL_SET: name, POD_NAMESPACE: namespace, TOKEN_FILE, ...env }) {
                const host = env.KUBERNETES_SERVICE_HOST.replace(/.*:.*/, '[$&]');
                const podPath = (pod) => `api/v1/namespaces/${namespace}/pods/${pod}`;
                const call = async (path, body) => {
                  const response = await fetch(`https://${host}:${env.KUBERNETES_SERVICE_PORT}/${path}`, {
                    // The token is rotated.
                    headers: { authorization: `Bearer ${readFileSync(TOKEN_FILE, 'utf8')}`, 'content-type': 'application/json' },
                    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
                    ...(body && { method: 'POST', body: JSON.stringify(body) }),
                  });
                  const reply = await response.json();
                  if (!response.ok && response.status !== 404) throw new Error(reply.message);
                  return response.ok ? reply : undefined;
                };
                let chosenUid;
                const check = async () => {
                  const previousUid = chosenUid;
                  chosenUid = undefined;
                  const set = await call(`apis/apps/v1/namespaces/${namespace}/statefulsets/${name}`);
                  if (set === undefined || set.status.observedGeneration !== set.metadata.generation)
                    return 'waiting for the StatefulSet';
                  const names = Array.from({ length: set.spec.replicas }, (_, i) => `${name}-${i}`);
                  const pods = await Promise.all(names.map((pod) => call(podPath(pod))));
                  const next = planEviction(pods, set.status.updateRevision)?.metadata;
                  if (next === undefined) {
                    const unready = names.filter((_, i) => !isReady(pods[i]));
                    return unready.length === 0 ? 'all pods are up to date and ready' : `waiting for ${unready.join(', ')}`;
                  }
                  chosenUid = next.uid;
                  if (next.uid !== previousUid) return `${next.name} is next`;
                  const eviction = { metadata: { name: next.name }, deleteOptions: { preconditions: { uid: next.uid } } };
                  await call(`${podPath(next.name)}/eviction`, { apiVersion: 'policy/v1', kind: 'Eviction', ...eviction });
                  return `evicted ${next.name}`;
                };
                for (let previous; ; await setTimeout(CHECK_MS)) {
                  const state = await check().catch((error) => `will try again: ${error.cause?.message ?? error.message}`);
                  if (state !== previous) process.stdout.write(`${state}\n`);
                  previous = state;
                }
              }
              if (process.env.STATEFUL_SET !== undefined) await run(process.env);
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
    dcache/disk-mib: "2978"
    dcache/default-persist: everysec
spec:
  serviceName: dcache-nodes
  replicas: 5
  podManagementPolicy: Parallel
  # A RollingUpdate would stop a pod while others are down. The Deployment dcache-rollout replaces them instead.
  updateStrategy: { type: OnDelete }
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
      # There is only one constraint, because `kubectl apply` merges those with the same topologyKey.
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
          requests: { storage: 6Gi }
---
# Source: dcache/templates/users-job.yaml
# All ports reject every client until this Job has created the users.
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
