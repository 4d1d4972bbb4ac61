# Five nodes in ecc mode, RS(3,2): any two may fail.
#
#     docker compose -f deploy/compose.ecc.yaml up --build --detach --no-recreate
#
# Clients are refused until there is a user:
#
#     docker compose -f deploy/compose.ecc.yaml exec n1 dcache user set default --role admin
#
# Without --no-recreate, `up` restarts all nodes together after a change, which causes downtime. docs/operations/upgrade.md describes a rolling upgrade.

x-node: &node
  image: dcache
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  # The first node to start creates the cluster secret in the shared volume. `ln` never replaces a file.
  entrypoint: [tini, --, sh, -ec]
  command:
    - |
      secret=$$DCACHE_CLUSTER_SECRET_FILE
      if [ ! -e "$$secret" ]; then
        new=$$(mktemp "$$secret.XXXXXX")
        od -An -N32 -tx1 /dev/urandom | tr -d ' \n' > "$$new"
        sync "$$new"
        ln "$$new" "$$secret" 2> /dev/null || true
        rm "$$new"
      fi
      exec dcache node start
  restart: unless-stopped
  # SIGTERM starts a graceful handover, which waits for any resync of another node. Killing the node earlier can lose data.
  stop_grace_period: 1h

x-environment: &environment
  DCACHE_MODE: ecc
  DCACHE_PEERS: n1=n1:7201,n2=n2:7201,n3=n3:7201,n4=n4:7201,n5=n5:7201
  DCACHE_REDIS_LISTEN: '[::]:7501'
  DCACHE_SENTINEL_LISTEN: '[::]:7701'
  DCACHE_SUPERVISED: 'true'
  # The containers cannot tell that they share a machine, so each would derive its limit from all of its memory.
  DCACHE_MAX_MEMORY: ${DCACHE_MAX_MEMORY:-1gb}
  DCACHE_CLUSTER_SECRET_FILE: /secrets/cluster-secret
  DCACHE_DATA_LISTEN: '[::]:7301'
  DCACHE_K: '3'
  DCACHE_M: '2'

# The Sentinel ports return the published addresses, which suit clients on the host. For Sentinel clients in the network of these
# containers, delete the two DCACHE_SENTINEL_*ADVERTISE lines of each node: the nodes then return n1:7501, n2:7501 and so on.
services:
  n1:
    <<: *node
    environment:
      <<: *environment
      DCACHE_ID: n1
      DCACHE_ADVERTISE_HOST: n1
      DCACHE_SENTINEL_ADVERTISE: '127.0.0.1:7701'
      DCACHE_SENTINEL_MASTER_ADVERTISE: '127.0.0.1:7501'
    volumes: ['n1-data:/data', 'secrets:/secrets']
    ports: ['127.0.0.1:7101:7101', '127.0.0.1:7401:7401', '127.0.0.1:7501:7501', '127.0.0.1:7701:7701']
  n2:
    <<: *node
    environment:
      <<: *environment
      DCACHE_ID: n2
      DCACHE_ADVERTISE_HOST: n2
      DCACHE_SENTINEL_ADVERTISE: '127.0.0.1:7702'
      DCACHE_SENTINEL_MASTER_ADVERTISE: '127.0.0.1:7502'
    volumes: ['n2-data:/data', 'secrets:/secrets']
    ports: ['127.0.0.1:7102:7101', '127.0.0.1:7402:7401', '127.0.0.1:7502:7501', '127.0.0.1:7702:7701']
  n3:
    <<: *node
    environment:
      <<: *environment
      DCACHE_ID: n3
      DCACHE_ADVERTISE_HOST: n3
      DCACHE_SENTINEL_ADVERTISE: '127.0.0.1:7703'
      DCACHE_SENTINEL_MASTER_ADVERTISE: '127.0.0.1:7503'
    volumes: ['n3-data:/data', 'secrets:/secrets']
    ports: ['127.0.0.1:7103:7101', '127.0.0.1:7403:7401', '127.0.0.1:7503:7501', '127.0.0.1:7703:7701']
  n4:
    <<: *node
    environment:
      <<: *environment
      DCACHE_ID: n4
      DCACHE_ADVERTISE_HOST: n4
      DCACHE_SENTINEL_ADVERTISE: '127.0.0.1:7704'
      DCACHE_SENTINEL_MASTER_ADVERTISE: '127.0.0.1:7504'
    volumes: ['n4-data:/data', 'secrets:/secrets']
    ports: ['127.0.0.1:7104:7101', '127.0.0.1:7404:7401', '127.0.0.1:7504:7501', '127.0.0.1:7704:7701']
  n5:
    <<: *node
    environment:
      <<: *environment
      DCACHE_ID: n5
      DCACHE_ADVERTISE_HOST: n5
      DCACHE_SENTINEL_ADVERTISE: '127.0.0.1:7705'
      DCACHE_SENTINEL_MASTER_ADVERTISE: '127.0.0.1:7505'
    volumes: ['n5-data:/data', 'secrets:/secrets']
    ports: ['127.0.0.1:7105:7101', '127.0.0.1:7405:7401', '127.0.0.1:7505:7501', '127.0.0.1:7705:7701']

# For its journal and parity, each node needs 4.2 times its memory limit plus 128 MiB of disk, or it holds less.
volumes:
  n1-data:
  n2-data:
  n3-data:
  n4-data:
  n5-data:
  secrets:
