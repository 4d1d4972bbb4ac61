#!/usr/bin/env bash
# Installs, upgrades and removes the chart in a real kube-apiserver with etcd, on the loopback of a private network
# namespace. A real scheduler and controllers then place its pods through failures. There is no kubelet, so no pod runs.
#
#     test/deploy/try-chart.sh [MANIFEST]    # deploy/kubernetes.yaml is applied over this earlier manifest
#
# Exit code 0: all of it works; 77: a tool is missing.
set -euo pipefail

for tool in helm kubectl kube-apiserver kube-scheduler kube-controller-manager etcd node openssl curl ip unshare; do
  command -v "$tool" > /dev/null || { echo "skipped: there is no $tool"; exit 77; }
done
# The servers end with the PID namespace.
[ -n "${TRY_CHART_ISOLATED:-}" ] ||
  TRY_CHART_ISOLATED=1 exec unshare --map-root-user --net --pid --kill-child --mount-proc bash "$0" "$@"

deploy=$(realpath "$(dirname "$0")/../../deploy")
earlier=$(realpath "${1:-$deploy/kubernetes.yaml}")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
export HOME=$folder KUBECONFIG=$folder/kubeconfig no_proxy='*'
fail() { echo "FAULT: $*"; exit 1; }

ip link set lo up
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" > tokens.csv
openssl ecparam -name prime256v1 -genkey -noout -out accounts.key
etcd --data-dir etcd &> etcd.log &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
  --authorization-mode RBAC --endpoint-reconciler-type none --cert-dir certs --token-auth-file tokens.csv --service-cluster-ip-range 10.96.0.0/24 \
  --service-account-issuer https://localhost --service-account-key-file accounts.key \
  --disable-admission-plugins TaintNodesByCondition --service-account-signing-key-file accounts.key &> apiserver.log &
curl -fsk --retry 60 --retry-delay 1 --retry-all-errors -o /dev/null -H "Authorization: Bearer $token" \
  https://127.0.0.1:6443/readyz || fail "$(tail etcd.log apiserver.log)"
cat > kubeconfig << END
clusters: [{ name: test, cluster: { server: 'https://127.0.0.1:6443', certificate-authority: certs/apiserver.crt } }]
users: [{ name: test, user: { token: '$token' } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]
current-context: test
END

# These definitions accept any fields, unlike those of the Prometheus Operator.
for kind in ServiceMonitor PrometheusRule; do
  kubectl create -f - << END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: ${kind,,}s.monitoring.coreos.com }
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: { kind: $kind, plural: ${kind,,}s }
  versions:
    - name: v1
      served: true
      storage: true
      schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } }
END
done

kubectl apply -f "$earlier"
kubectl label namespace default pod-security.kubernetes.io/warn=restricted
# Kubernetes cannot change the size in a claim template. There are no pods to orphan, and no controller that would.
claim_size() { grep -o 'storage: [0-9]*Gi' "$1"; }
[ "$(claim_size "$earlier")" = "$(claim_size "$deploy/kubernetes.yaml")" ] || kubectl delete statefulset dcache
kubectl apply --warnings-as-errors -f "$deploy/kubernetes.yaml"
extras=serviceMonitor.enabled=true,alerts.enabled=true,backup.enabled=true,tls.existingSecret=tls,addedNodes=1
helm template strict "$deploy/helm" --set "$extras" | kubectl create --dry-run=server --warnings-as-errors -f -

# Helm would wait in vain for the Job that creates the users.
release() { helm upgrade --install --no-hooks cache "$deploy/helm" "$@"; }
secrets() { kubectl get secret cache -o jsonpath='{.data.cluster-secret} {.data.admin-password} {.data.app-password}'; }
release
before=$(secrets)
release --set "$extras" > /dev/null
[ "$(secrets)" = "$before" ] || fail 'an upgrade changed the secrets'
[[ $(release --set founders=7 2>&1) == *'cannot change'* ]] || fail 'a change of the founders was not refused'
helm uninstall --no-hooks cache
kubectl get persistentvolumeclaim cache-backup
release > /dev/null
[ "$(secrets)" = "$before" ] || fail 'a reinstallation changed the secrets'
helm uninstall --no-hooks cache
kubectl delete -f "$deploy/kubernetes.yaml"

kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0 &> scheduler.log &
kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --kube-api-qps 200 \
  --controllers statefulset,disruption,serviceaccount,persistentvolume-binder &> controllers.log &
kubectl create -f - <<< '{ "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": { "name": "zonal" },
  "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer" }'

await() { for _ in {1..150}; do "${@:2}" && return; sleep 0.2; done; fail "$1: $(kubectl get pods -o wide)"; }
# Prints "POD HOST" for the pods of this case that have a host and are not being deleted. A host is named CASE-ZONE-N.
placed() {
  kubectl get pods -l "app=$name" -o go-template --template \
    '{{range .items}}{{if and .spec.nodeName (not .metadata.deletionTimestamp)}}{{.metadata.name}} {{.spec.nodeName}}{{"\n"}}{{end}}{{end}}'
}
has_placed() { [ "$(placed | wc -l)" = "$1" ]; }
pods_in() { placed | awk "/ $name-$1-/ { print \$1 }"; }
spread() { placed | cut -d' ' -f2 | cut -d- -f2 | sort | uniq -c | sort -rn | awk '{ print $1 }' | paste -sd+; }
set_ready() {
  local status="{ \"status\": { \"phase\": \"Running\", \"conditions\": [{ \"type\": \"Ready\", \"status\": \"$1\" }] } }"
  kubectl patch pod "${@:2}" --subresource status --type merge -p "$status" > /dev/null
}
may_evict() {
  kubectl create --raw "/api/v1/namespaces/default/pods/$1/eviction?dryRun=All" -f - &> /dev/null \
    <<< "{ \"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": { \"name\": \"$1\" } }"
}
has_healthy() { [ "$(kubectl get pdb "$name" -o jsonpath='{.status.currentHealthy}')" = "$1" ]; }

# Installs $2 pods with `zones: $1`, where each further argument is the number of hosts and volumes of a zone.
# The hosts of the first zone are the largest, which attracts the pods.
install() {
  name=case$((++cases))
  local zone=0 hosts host
  for hosts in "${@:3}"; do
    zone=$((zone + 1))
    for ((host = 0; host < hosts; host++)); do
      cat << END
---
apiVersion: v1
kind: Node
metadata:
  name: $name-$zone-$host
  labels: { case: $name, kubernetes.io/hostname: $name-$zone-$host, topology.kubernetes.io/zone: $name-$zone }
status: { allocatable: { cpu: $((zone == 1 ? 64 : 1)), memory: $((zone == 1 ? 256 : 2))Gi, pods: 10 } }
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: $name-$zone-$host }
spec:
  capacity: { storage: 6Gi }
  accessModes: [ReadWriteOnce]
  storageClassName: zonal
  local: { path: /data }
  nodeAffinity:
    required:
      nodeSelectorTerms: [{ matchExpressions: [{ key: topology.kubernetes.io/zone, operator: In, values: [$name-$zone] }] }]
END
    done
  done | kubectl create -f - > /dev/null
  helm install --no-hooks "$name" "$deploy/helm" \
    --set "zones=$1,founders=$2,nodeSelector.case=$name,storage.className=zonal" > /dev/null
}

# Checks the spread $3 of $2 pods over $1 zones, and the recovery of the other pods while zone 2 is down.
try_outage() {
  # shellcheck disable=SC2046
  install "$1" "$2" $(yes 4 | head -n "$1")
  await "$2 pods are not placed in $1 zones" has_placed "$2"
  [ "$(spread)" = "$3" ] || fail "$2 pods are placed as $(spread)"
  mapfile -t down < <(pods_in 2)
  kubectl taint nodes -l "topology.kubernetes.io/zone=$name-2" node.kubernetes.io/unreachable:NoSchedule > /dev/null
  kubectl delete pod --wait=false "${down[@]}" > /dev/null
  # shellcheck disable=SC2046
  kubectl delete pod --force $(placed | cut -d' ' -f1) &> /dev/null
  await "with zone 2 of $1 down, the other pods of $2 do not return" has_placed $(($2 - ${#down[@]}))
  kubectl taint nodes -l "topology.kubernetes.io/zone=$name-2" node.kubernetes.io/unreachable- > /dev/null
  kubectl delete pod --force "${down[@]}" &> /dev/null
  await "the pods of zone 2 of $1 do not return" has_placed "$2"
  echo "$2 pods in $1 zones recover"
}

cases=0
try_outage 3 3 1+1+1
try_outage 3 4 2+1+1
try_outage 3 5 2+2+1
try_outage 3 7 3+2+2
try_outage 4 6 2+2+1+1
try_outage 3 6 2+2+2

for pod in $(placed | cut -d' ' -f1); do set_ready True "$pod"; done
await 'a drain cannot evict a pod of a healthy cluster' may_evict "$name-0"
for pod in "$name-0" "$name-1"; do set_ready False "$pod"; done
await 'the budget does not see the broken pods' has_healthy 4
may_evict "$name-0" || fail 'a drain cannot evict one of two broken pods'
! may_evict "$name-2" || fail 'a drain can evict a third pod'

# The rollout runs with the rights that the chart gives it. It must wait for a pod that is down, and then replace all.
uids() { kubectl get pods -l "app=$name" -o jsonpath='{range .items[*]}{.metadata.uid}{.metadata.deletionTimestamp} {end}'; }
is_stopping() { [ -n "$(kubectl get pod "$1" -o jsonpath='{.metadata.deletionTimestamp}')" ]; }
install 3 3 1 1 1
await 'the pods are not placed' has_placed 3
for pod in 0 1 2; do set_ready True "$name-$pod"; done
kubectl patch pod "$name-0" --subresource status --type merge > /dev/null \
  -p '{ "status": { "containerStatuses": [{ "name": "dcache", "state": { "running": {} } }] } }'
set_ready False "$name-0"
kubectl create token "$name-rollout" | tr -d '\n' > rollout.token
helm upgrade --no-hooks "$name" "$deploy/helm" --reuse-values --set image.tag=next > /dev/null
STATEFUL_SET=$name POD_NAMESPACE=default TOKEN_FILE=rollout.token NODE_EXTRA_CA_CERTS=certs/apiserver.crt \
  KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=6443 node --input-type=module \
  --eval "$(kubectl get deployment "$name-rollout" -o jsonpath='{..args[0]}')" > rollout.log &
for pod in "$name-0" "$name-2" "$name-1"; do
  await "$pod is not replaced" is_stopping "$pod"
  kubectl delete pod --force "$pod" &> /dev/null
  await "$pod does not return" has_placed 3
  before=$(uids)
  await "the rollout does not wait for $pod" grep -qx "waiting for $pod" rollout.log
  [ "$(uids)" = "$before" ] || fail "another pod was stopped while $pod was not ready"
  set_ready True "$pod"
done
await 'the rollout does not end' grep -q 'all pods are up to date' rollout.log
echo 'a rollout replaces one pod at a time'

install 3 6 4 4 1
is_refused() { [[ $(kubectl get pods -l "app=$name" -o jsonpath='{..message}') == *'topology spread'* ]] && has_placed 5; }
await 'a pod for which its zone lacks a host is not kept pending' is_refused
[ "$(spread)" = 2+2+1 ] || fail "a zone has more than its share: $(spread)"
echo 'the chart works with this API server and scheduler'
