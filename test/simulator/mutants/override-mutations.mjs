/** Lists the bugs to inject into TTL changes that leave the record in place (docs/internals/storage.md, I150). */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const OVERRIDE_MUTATIONS = [
  {
    name: 'due-time-not-applied',
    breaks: 'I160: every member learns when a segment is due again',
    scenario: 'a primary fails long after TTLs were renewed',
    file: 'src/core/replication/partition-state.ts',
    find: 'if (!this.hooks.awaited.has(number)) this.store.setDue(number, dueMs);',
    put: '',
  },
  {
    name: 'renewed-segment-fetched',
    breaks: 'I160 b: overrides show that nothing has expired',
    scenario: 'a primary fails right after TTLs were renewed',
    file: 'src/core/store/reclaim/expirer.ts',
    find: 'if (!this.tryPostpone(first, nowMs)) return first.number;',
    put: 'return first.number;',
  },
  {
    name: 'transfer-without-overrides',
    breaks: 'I150: overrides travel with the metadata of their segment',
    scenario: 'TTLs change in place, and each holder is rebuilt',
    file: 'src/core/store/segments/segment-image.ts',
    find: 'overrides: segment.overrides?.encode(),',
    put: '',
  },
  {
    name: 'move-logged-without-override',
    breaks: 'I150: the entry of a move states the override',
    scenario: 'records with changed TTLs move while a learner lacks their segments',
    file: 'src/core/replication/recorded-store.ts',
    find: 'if (expiresAtMs !== undefined) this.logOverride(to, expiresAtMs, undefined);',
    put: '',
  },
  {
    name: 'override-outlasts-rollback',
    breaks: 'I150: a rollback restores the override before',
    scenario: 'a TTL change is rolled back',
    file: 'src/core/replication/undo-entry.ts',
    find: 'this.store.table.setOverride(location, before);',
    put: '',
  },
  {
    name: 'kept-reply-forgotten',
    breaks: 'I152: the issuer has the reply that its record lacks',
    scenario: 'a primary is deposed before its renewal is acknowledged',
    file: 'src/protocol/completions.ts',
    find: 'attempt.keptReply = copyBytes(encoded);',
    put: '',
  },
  {
    name: 'renewal-without-condition',
    breaks: 'I152: the second step of a renewal requires what the first has read',
    scenario: 'a value is replaced between the two steps of its renewal',
    file: 'src/service/renewals.ts',
    find: 'key, unchanged, requests: [',
    put: 'key, unchanged: [], requests: [',
  },
  {
    name: 'migration-without-overrides',
    breaks: 'I150: a migrated record has its present expiry time',
    scenario: 'records with changed TTLs migrate',
    file: 'src/core/store/migration/record-import.ts',
    find: 'if (override !== undefined) commands.override(to, override, tag);',
    put: '',
  },
];
