/**
 * Assigns test files to the runs of `npm test` (docs/internals/testing.md). A name that ends with a slash stands
 * for all files of a directory. A file that is not named here runs every time.
 */

/** These take several seconds each. They run in every gate, but would take plain `npm test` beyond five minutes. */
const MEDIUM = [
  'actors/ecc/disk/checkpoints',
  'actors/ecc/shrink-at-rest',
  'actors/recovery/checked-reads',
  'actors/recovery/record-reads',
  'actors/runtime/thread-actor',
  'checker/check',
  'checker/search',
  'cli/kv-commands',
  'cli/output/output-file',
  'client/order/pairs',
  'client/surroundings',
  'core/cluster/lease-simulation',
  'core/erasure/erasure-codec',
  'core/replication/group-replica',
  'core/store/collections/lazy-free',
  'core/store/reclaim/probation',
  'core/store/segment-kv-store',
  'core/store/segment-kv-store.property',
  'core/store/segments/segment-store',
  'core/store/segments/slab-pool',
  'fuzz/fuzz',
  'net/grpc/session-large',
  'platform/disk/lmdb/processes',
  'platform/threads/codec-pool/addon-identity',
  'redis-clients/clients',
  'redis/ordering/write-order',
  'redis/requests/staged-request',
  'redis/scripts/staged-run',
  'simulator/arguments',
  'simulator/mutants/planting',
  'simulator/simulator',
];

/**
 * These run alone, after the others. Their test process proxies all traffic between the nodes, so if other tests starve
 * it of CPU time, every link stalls at once: a fault that the test did not plan and that no cluster tolerates.
 */
export const EXCLUSIVE = [
  'nemesis/combined',
  'nemesis/ecc',
  'nemesis/gray',
  'nemesis/raft',
  'nemesis/redis',
  'nemesis/redis-long',
  'nemesis/reshape',
  'process/partial-partitions',
];

/** Plain `npm test` leaves these out: most tests with clusters of processes, large data or many simulated runs. */
export const LONG = [
  ...MEDIUM,
  ...EXCLUSIVE,
  'actors/ecc/acting-primary-memory',
  'actors/ecc/address-space',
  'actors/ecc/memory-cap',
  'actors/ecc/memory-reclaim',
  'actors/ecc/remote-cleaning',
  'bench/report/screenshots',
  'bin/developer-programs',
  'cli/transfer/restore/restore',
  'core/replication/transfer-deaths',
  'core/replication/write-deaths',
  'deploy/recipes',
  'docs/client-failover',
  'docs/code-blocks',
  'kv-conformance/ecc',
  'kv-conformance/ecc.five-nodes',
  'kv-conformance/ecc.three-nodes',
  'kv-conformance/raft',
  'net/link/every-link',
  'process/',
  'redis-clients/bad-input',
  'redis-clients/cluster-clients',
  'redis-clients/cluster-state',
  'redis-clients/concurrent-writers',
  'redis-clients/consumers',
  'redis-clients/cross-partition',
  'redis-clients/databases',
  'redis-clients/differential/differential',
  'redis-clients/differential/replay',
  'redis-clients/differential/staged',
  'redis-clients/failover',
  'redis-clients/job-queues',
  'redis-clients/large-commands',
  'redis-clients/large-strings',
  'redis-clients/load',
  'redis-clients/lua-of-redis',
  'redis-clients/matrix/matrix',
  'redis-clients/matrix/staged',
  'redis-clients/migrate',
  'redis-clients/replies',
  'redis-clients/script-signals',
  'redis-clients/sentinel-clients',
  'redis-clients/sentinel-spreading',
  'redis-clients/transactions',
  'redis-clients/woken-clients',
  'redis-clients/write-order',
  'redis/commands/backlog',
  'redis/commands/large-collections',
  'redis/commands/large-elements',
  'redis/complexity/complexity',
  'redis/rdb/encoded-value',
  'release/',
  'simulator/directed/scenarios',
  'simulator/ecc/ecc-simulator',
  'simulator/minimize/minimize',
];

/** These exceptions to LONG give plain `npm test` a real cluster of each mode, and the unit tests of the load. */
export const SHORT = ['process/ecc-serving', 'process/failover', 'process/load/'];

/** The gate runs these long files, and leaves the others to the soak run. */
export const GATE = [
  ...MEDIUM,
  'process/ecc-pauses',
  'process/ecc-survival',
  'process/request-costs',
  'process/survival',
  'redis-clients/differential/differential',
  'redis-clients/write-order',
  'release/data-folders',
  'release/rolling-upgrade',
  'release/surface-lists',
  'simulator/directed/scenarios',
];
