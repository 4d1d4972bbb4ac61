# Three nodes in raft mode: every value on the disks of a majority, any one may fail.
#
#     docker compose -f deploy/compose.raft.yaml up --build --detach --no-recreate

x-node: &node
  image: dcache
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: unless-stopped
  # Set this in production: each node derives its own memory limit from it (docs/operations/sizing.md).
  # mem_limit: 2g
  # SIGTERM starts a graceful handover, which takes a moment.
  stop_grace_period: 30s

x-environment: &environment
  DCACHE_MODE: raft
  DCACHE_PEERS: n1=n1:7201,n2=n2:7201,n3=n3:7201
  DCACHE_REDIS_LISTEN: '[::]:7501'
  DCACHE_SENTINEL_LISTEN: '[::]:7701'
  DCACHE_SUPERVISED: 'true'
  # There is no TLS or authentication, because these containers have a private network.
  DCACHE_INSECURE: 'true'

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
    volumes: ['n1-data:/data']
    ports: ['127.0.0.1:7101:7101', '127.0.0.1:7401:7401', '127.0.0.1:7501:7501', '127.0.0.1:7701:7701']
  n2:
    <<: *node
    environment:
      <<: *environment
      DCACHE_ID: n2
      DCACHE_ADVERTISE_HOST: n2
      DCACHE_SENTINEL_ADVERTISE: '127.0.0.1:7702'
      DCACHE_SENTINEL_MASTER_ADVERTISE: '127.0.0.1:7502'
    volumes: ['n2-data:/data']
    ports: ['127.0.0.1:7102:7101', '127.0.0.1:7402:7401', '127.0.0.1:7502:7501', '127.0.0.1:7702:7701']
  n3:
    <<: *node
    environment:
      <<: *environment
      DCACHE_ID: n3
      DCACHE_ADVERTISE_HOST: n3
      DCACHE_SENTINEL_ADVERTISE: '127.0.0.1:7703'
      DCACHE_SENTINEL_MASTER_ADVERTISE: '127.0.0.1:7503'
    volumes: ['n3-data:/data']
    ports: ['127.0.0.1:7103:7101', '127.0.0.1:7403:7401', '127.0.0.1:7503:7501', '127.0.0.1:7703:7701']

volumes:
  n1-data:
  n2-data:
  n3-data:
