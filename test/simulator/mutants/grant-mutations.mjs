/** Lists the planted bugs in memory grants (docs/internals/storage.md, I110 and I213). */

const file = 'src/core/replication/memory/grants.ts';

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const GRANT_MUTATIONS = [
  {
    name: 'only-own-cleaning-awaited',
    breaks: 'I151 a: a write waits for the cleaning of any member',
    scenario: 'a write needs memory that another primary is slow to clean',
    file: 'src/core/replication/memory/primary-memory.ts',
    find: 'for (const peer of peers()) if (peer.hasDeferredBytes) return true;',
    put: '',
  },
  {
    name: 'late-reply-restores-grant',
    breaks: 'I110 b: grants from before a return are ignored',
    scenario: 'a return crosses an acknowledgement',
    file,
    find: 'if (this.isReturning) return;',
    put: '',
  },
  {
    name: 'returned-grant-stays-reserved',
    breaks: 'I110 c: an unused surplus is returned',
    scenario: 'a large grant stays unused',
    file,
    find: 'this.limit = Math.min(this.limit, log.costAt(index) + keptBytes);',
    put: '',
  },
  {
    name: 'lent-slack-needs-no-grant',
    breaks: 'I213 a: grants cover a write that passes a shortage',
    scenario: 'a full cache takes a burst of large values',
    file: 'src/actors/ecc/partition/admission.ts',
    find: 'if (bytes > memory.allowanceBytes) return false;',
    put: "if (memory.pressure === 'relieving') return true; if (bytes > memory.allowanceBytes) return false;",
  },
  {
    name: 'resync-evicts-ahead',
    breaks: 'I213 d: a node that resyncs keeps the usual pace',
    scenario: 'a cache heals beside large writes',
    file: 'src/core/replication/memory/node-memory.ts',
    find: ' && !this.resync.isActive',
    put: '',
  },
];
