#!/usr/bin/env bash
# Installs, upgrades and removes the chart in a real kube-apiserver with etcd, on the loopback of a private network
# namespace. There are no controllers and no kubelet, so no pod runs.
#
#     test/deploy/try-chart.sh [MANIFEST]    # deploy/kubernetes.yaml is applied over this earlier manifest
#
# Exit code 0: all of it works; 77: a tool is missing.
set -euo pipefail

for tool in helm kubectl kube-apiserver etcd openssl curl ip unshare; do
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
  --endpoint-reconciler-type none --cert-dir certs --token-auth-file tokens.csv --service-cluster-ip-range 10.96.0.0/24 \
  --service-account-issuer https://localhost --service-account-key-file accounts.key \
  --service-account-signing-key-file accounts.key &> apiserver.log &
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
echo 'the chart works with this API server'
