#!/usr/bin/env bash
# Builds the image and runs the compose files of deploy/ for real, where there is no Docker: with buildah, podman-compose and runc of Debian. The base
# image comes from Debian's packages and npm's. Containers run in a network of their own, and everything is gone afterwards.
#
#     sudo test/deploy/try-containers.sh [FOLDER]    # FOLDER keeps the images for the next time
#
# Exit code 0: all of it works; 1: something does not; 77: it cannot be tried here, and why.
set -euo pipefail

skip() { echo "skipped: $*"; exit 77; }
[ "$(id -u)" = 0 ] || skip 'it takes root'
for tool in buildah podman podman-compose runc debootstrap node npm curl unshare; do
  command -v "$tool" > /dev/null || skip "there is no $tool (apt-get install buildah podman podman-compose runc debootstrap)"
done

clone=$(cd "$(dirname "$0")/../.." && pwd)
folder=${1:-$(mktemp -d)}
mkdir -p "$folder"
cd "$folder"
folder=$PWD
[ -n "${1:-}" ] || trap 'umount --recursive "$folder/images/overlay" 2> /dev/null; rm -rf "$folder"' EXIT

printf '[storage]\ndriver = "overlay"\ngraphroot = "%s/images"\nrunroot = "%s/run"\n' "$folder" "$folder" > storage.conf
printf 'unqualified-search-registries = ["docker.io"]\n' > registries.conf
# The usual limits are more than some machines allow.
printf '[containers]\ndefault_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]\n' > containers.conf
printf '[engine]\nruntime = "runc"\ncgroup_manager = "cgroupfs"\nevents_logger = "file"\n[network]\nnetwork_backend = "netavark"\nnetwork_config_dir = "%s/networks"\n' "$folder" >> containers.conf
export CONTAINERS_STORAGE_CONF=$folder/storage.conf CONTAINERS_REGISTRIES_CONF=$folder/registries.conf CONTAINERS_CONF=$folder/containers.conf

# What `FROM` names, of the same Debian and the same Node.
make_base() {
  local name=$1 node=${1#*:} root=$folder/root
  debootstrap --variant=minbase --include=ca-certificates bookworm "$root" > debootstrap.log
  npm pack --silent "node-linux-$(node -p process.arch)@${node%%-*}" npm@10 > packed
  mkdir -p "$root/usr/local/lib/node_modules/npm"
  tar -xzf "$(sed -n 1p packed)" -C "$root/usr/local/bin" --strip-components=2 package/bin/node
  tar -xzf "$(sed -n 2p packed)" -C "$root/usr/local/lib/node_modules/npm" --strip-components=1
  ln -s ../lib/node_modules/npm/bin/npm-cli.js "$root/usr/local/bin/npm"
  ln -s ../lib/node_modules/npm/bin/npx-cli.js "$root/usr/local/bin/npx"
  chroot "$root" useradd --uid 1000 --create-home node
  # Whoever stands between this machine and the registry is trusted here, too.
  cp /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/"
  local container
  container=$(buildah from scratch)
  buildah add --quiet "$container" "$root" / > /dev/null
  buildah config --env NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt "$container"
  buildah commit --quiet "$container" "docker.io/library/$name" > /dev/null
  buildah rm "$container" > /dev/null
  rm -rf "$root"
}

base=$(sed -n 's/^FROM \([^ ]*\)$/\1/p' "$clone/deploy/Dockerfile")
buildah inspect --type image "$base" > /dev/null 2>&1 || make_base "$base"
buildah bud --quiet --layers --format docker --pull-never --isolation chroot --network host -f "$clone/deploy/Dockerfile" -t localhost/dcache "$clone" > /dev/null
echo 'the image is built'

export clone
# shellcheck disable=SC2016 -- it is for the inner shell
unshare --net --mount --propagation private bash -euo pipefail -c '
  ip link set lo up
  fail() { echo "FAULT: $*"; $compose ps; $compose logs 2>&1 | tail -40; exit 1; }
  ready() { for ((i = 0; i < 600; i++)); do [ "$(curl -s -m 2 -o /dev/null -w "%{http_code}" "http://127.0.0.1:740$1/readyz")" = 200 ] && return; sleep 0.2; done; fail "n$1 is not ready"; }
  start() { compose="podman-compose -f $clone/deploy/compose.$1.yaml"; trap "$compose down -v > /dev/null 2>&1" EXIT; $compose up --detach --no-recreate > up.log 2>&1; }
  # One word for a container of the compose file: `exec` of podman-compose says more than the answer.
  run() { podman exec "deploy_$1_1" dcache "${@:2}"; }
  add_user() {
    [ "$(curl -s -o /dev/null -w "%{http_code}" http://127.0.0.1:7401/overview.json)" = 401 ] || fail "a new cluster is open"
    podman exec deploy_n1_1 sh -ec "echo for-this-test > /tmp/password; dcache user set default --role admin --new-password-file /tmp/password"
  }
  # Arguments: the address of each Sentinel. The client prints the value of "fruit", which it reads from the master.
  client="const sentinels = process.argv.slice(1).map((text) => ({ host: text.split(/:/)[0], port: text.split(/:/)[1] }));
    const cache = new (require(process.env.IOREDIS))({ sentinels, name: \"mymaster\", password: \"for-this-test\", sentinelPassword: \"for-this-test\", maxRetriesPerRequest: null });
    cache.on(\"error\", () => {}).get(\"fruit\").then((value) => { console.log(value); process.exit(); });"
  from_host() { timeout 60 env IOREDIS="$clone/node_modules/ioredis" node -e "$client" "$@"; }
  from_network() {
    podman run --rm --timeout 60 --network deploy_default --volume "$modules:/client/node_modules:ro" --env IOREDIS=/client/node_modules/ioredis \
      --entrypoint node dcache -e "$client" "$@"
  }
  modules=$(realpath "$clone/node_modules")

  start ecc
  for n in 1 2 3 4 5; do ready $n; done
  add_user
  run n1 kv set fruit cherry
  podman kill deploy_n1_1 deploy_n5_1
  [ "$(run n2 kv get fruit)" = cherry ] || fail "two nodes have died, and the value is gone"
  [ "$(from_host 127.0.0.1:770{1,2,3})" = cherry ] || fail "a Sentinel client on the host does not reach the master"
  podman start deploy_n1_1 deploy_n5_1
  ready 1; ready 5
  podman run --rm --network deploy_default --volume deploy_secrets:/secrets:ro dcache cluster restart \
    --endpoints n1:7101,n2:7101,n3:7101 --cluster-secret-file /secrets/cluster-secret
  [ "$(run n3 kv get fruit)" = cherry ] || fail "nodes were restarted one by one, and the value is gone"
  $compose up --detach --no-recreate > up.log 2>&1
  [ "$(run n3 kv get fruit)" = cherry ] || fail "the command for starting was given again, and the value is gone"
  mkdir -p deploy
  sed "s/^  DCACHE_MODE: ecc/&\n  DCACHE_MAX_MEMORY: 512mb/; /DCACHE_SENTINEL_.*ADVERTISE:/d" "$clone/deploy/compose.ecc.yaml" > deploy/changed.yaml
  # As Docker does after a change: all are stopped side by side, and made anew. podman-compose notices no change by itself.
  for n in 1 2 3 4 5; do podman stop --time 60 "deploy_n${n}_1" > /dev/null & done
  wait
  podman-compose -f "$PWD/deploy/changed.yaml" up --detach --force-recreate > up.log 2>&1
  for n in 1 2 3 4 5; do ready $n; done
  [ "$(podman exec deploy_n1_1 printenv DCACHE_MAX_MEMORY)" = 512mb ] || fail "a change of the file has not come in"
  [ "$(run n3 kv get fruit)" = cherry ] || fail "all containers were made anew, and the value is gone"
  [ "$(from_network n{1,2,3}:7701)" = cherry ] || fail "a Sentinel client in the network of the containers does not reach the master"
  $compose down -v > down.log 2>&1
  echo "five nodes of ecc mode: fine"

  start raft
  for n in 1 2 3; do ready $n; done
  add_user
  run n1 kv set fruit cherry
  $compose stop > stop.log 2>&1
  $compose start > start.log 2>&1
  for n in 1 2 3; do ready $n; done
  [ "$(run n2 kv get fruit)" = cherry ] || fail "all nodes were stopped and started, and the value is gone"
  podman kill deploy_n1_1
  [ "$(from_host 127.0.0.1:770{1,2,3})" = cherry ] || fail "a Sentinel client on the host does not reach the master"
  $compose down -v > down.log 2>&1
  echo "three nodes of raft mode: fine"
'
