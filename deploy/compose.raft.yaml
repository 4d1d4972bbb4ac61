# Three nodes in raft mode: every value on the disks of a majority, any one may fail.
#
#     docker compose -f deploy/compose.raft.yaml up --build --detach --no-recreate
#
# Clients are refused until there is a user:
#
#     docker compose -f deploy/compose.raft.yaml exec n1 dcache user set default --role admin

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
  # SIGTERM starts a graceful handover, which takes a moment.
  stop_grace_period: 30s

x-environment: &environment
  DCACHE_MODE: raft
  DCACHE_PEERS: n1=n1:7201,n2=n2:7201,n3=n3:7201
  DCACHE_REDIS_LISTEN: '[::]:7501'
  DCACHE_SENTINEL_LISTEN: '[::]:7701'
  DCACHE_SUPERVISED: 'true'
  # The containers cannot tell that they share a machine, so each would derive its limit from all of its memory.
  DCACHE_MAX_MEMORY: ${DCACHE_MAX_MEMORY:-1gb}
  DCACHE_CLUSTER_SECRET_FILE: /secrets/cluster-secret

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

volumes:
  n1-data:
  n2-data:
  n3-data:
  secrets:
