/** Lists the bugs to inject into live settings (docs/internals/storage.md). */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const SETTING_MUTATIONS = [
  {
    name: 'lowering-keeps-grants',
    breaks: 'I48 d: lowering the limit voids the grants',
    scenario: 'the grants of a high limit exceed a lower one',
    file: 'src/core/replication/memory/node-memory.ts',
    find: 'if (isLowered) this.limitReductions++;',
    put: '',
  },
  {
    name: 'resync-under-lowered-limit',
    breaks: 'I48 d: a resync may exceed the target',
    scenario: 'a node resyncs under a limit below the data',
    file: 'src/core/replication/resync/incoming-stream.ts',
    find: 'memory.maybeExtendLimit(bytes);',
    put: '',
  },
  {
    name: 'descent-counts-holes',
    breaks: 'I48 d: a descent gains the memory of every freed block',
    scenario: 'a limit below the data evicts in ecc mode',
    file: 'src/core/replication/memory/node-memory.ts',
    find: 'if (!this.hasSpareMemory(extraBytes)) this.pool.releaseHoles();',
    put: '',
  },
  {
    name: 'refusal-by-earlier-limit',
    breaks: 'I48 b: reports from before a change refuse no write',
    scenario: 'the limit of a full cluster is raised',
    file: 'src/core/replication/memory/primary-memory.ts',
    find: 'this.rulesKnownAtMs = nowMs + RULES_LAG_MS;',
    put: '',
  },
  {
    name: 'volatile-evicts-any-key',
    breaks: 'I48 e: volatile policies evict only keys with a TTL',
    scenario: 'a limit below the data evicts in raft mode',
    file: 'src/core/store/reclaim/evictor.ts',
    find: "if (exemption === 'persistent' && this.mayLackTtl(view)) continue;",
    put: '',
  },
];
