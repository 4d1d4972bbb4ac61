# shellcheck shell=bash
# Installs the programs that the tests use, and exports their locations. Source this file on Debian or Ubuntu, with
# micromamba on the PATH.

tools="${XDG_CACHE_HOME:-$HOME/.cache}/dcache-tools"
export PATH="$PATH:$tools/promtool/usr/bin:$tools/etcd/bin:$tools/grpcurl/bin"

has() { command -v "$1" >/dev/null; }
as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

packages=()
for program in redis-server memcached fish zsh; do has "$program" || packages+=("$program"); done
has sidekiq || packages+=(ruby-sidekiq)
has ip || packages+=(iproute2)
has curl || packages+=(curl)
has chromium || has google-chrome || packages+=(chromium)
if [ ${#packages[@]} -gt 0 ] || ! has promtool; then
  as_root apt-get update -qq
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${packages[@]}" >/dev/null
fi

# Debian 12 has promtool only in the server's package, which is unpacked so that no service starts.
if ! has promtool; then
  package=$(apt-cache pkgnames promtool)
  mkdir -p "$tools/promtool"
  (cd "$tools/promtool" && apt-get download -qq "${package:-prometheus}" && dpkg-deb --extract ./*.deb . && rm ./*.deb)
fi

export BULLMQ="$tools/bullmq/node_modules/bullmq"
[ -d "$BULLMQ" ] || npm install --silent --ignore-scripts --prefix "$tools/bullmq" bullmq@5.81.6

# Installs the packages $2... from conda-forge unless the program $1 exists.
from_conda() { [ -x "$1" ] || micromamba create -q -y -p "${1%/bin/*}" -c conda-forge "${@:2}"; }

if has micromamba; then
  export VALKEY_9_SERVER="$tools/valkey/bin/valkey-server" REDIS_8_SERVER="$tools/redis/bin/redis-server"
  export HELM="$tools/helm/bin/helm" PYTHON="$tools/python/bin/python" QUEUES_PYTHON="$tools/queues/bin/python"
  export KVROCKS="$tools/kvrocks/bin/kvrocks"
  from_conda "$VALKEY_9_SERVER" valkey-server=9.1.0
  from_conda "$REDIS_8_SERVER" redis-server=8.8.0
  from_conda "$KVROCKS" kvrocks=2.14.0
  from_conda "$HELM" kubernetes-helm=4.2.0
  from_conda "$PYTHON" redis-py=7.4.0
  from_conda "$QUEUES_PYTHON" python=3.13 celery=5.6.3 rq=2.4.1 redis-py=7.4.0
  from_conda "$tools/etcd/bin/etcd" etcd
  from_conda "$tools/grpcurl/bin/grpcurl" grpcurl
else
  echo 'Valkey 9, Redis 8, Kvrocks, Helm, redis-py, Celery, RQ, etcd and grpcurl are not installed, because micromamba is not on the PATH.' >&2
fi
