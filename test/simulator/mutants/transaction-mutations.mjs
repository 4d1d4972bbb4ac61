/** Lists the bugs to inject into cross-partition transactions, in the format of mutations.mjs. */

const FOLDER = 'src/actors/ecc/transactions';

/** Each row has the name, the rule that it breaks (docs/internals/transactions.md), the file, its text and the replacement. */
const ROWS = [
  [
    'reads-pass-locks',
    'I41: a lock stops reads',
    `${FOLDER}/lock-table.ts`,
    "onlyReads && holder?.mode === 'read'",
    'onlyReads',
  ],
  [
    'lost-lock-votes-yes',
    'I42: a vote needs the token of the grant',
    `${FOLDER}/participant.ts`,
    'if (grant === undefined || !hasToken ||',
    "if (grant === undefined && type === 'validate') return reply(pending, beginResponse('yes'));\nif (grant === undefined || !hasToken ||",
  ],
  [
    'intent-is-wounded',
    'I42: only its outcome ends an intent',
    `${FOLDER}/partition-locks.ts`,
    'grant.intent !== undefined || !mayWound(grant)',
    '!mayWound(grant)',
  ],
  [
    'locks-never-end',
    'I45: locks end when their coordinator is gone',
    `${FOLDER}/resolver.ts`,
    "key === undefined && verdict !== 'pending'",
    'false',
  ],
  [
    'vote-uncommitted',
    'I43: a vote waits for the commit of its intent',
    `${FOLDER}/participant.ts`,
    'holds?.recallsOf(granted);',
    "return reply(pending, beginResponse('yes'));",
  ],
  [
    'decision-uncommitted',
    'I44: the reply waits for the commit of the decision',
    `${FOLDER}/participant.ts`,
    'if (bytes !== undefined) resolver.onRecord(id, participants, index);',
    "if (bytes !== undefined) resolver.onRecord(id, participants, 0);\nreply(pending, beginResponse('yes'));",
  ],
  [
    'abort-after-record',
    'I44: a logged decision is never aborted or retried',
    `${FOLDER}/coordinator.ts`,
    'mayBeCommitted && failure !== undefined &&',
    'false &&',
  ],
  [
    'record-dropped-early',
    'I45: a commit record stays until every participant has applied it',
    `${FOLDER}/resolver.ts`,
    "if (response?.verdict === 'yes') open.delete(key);",
    'if (true) open.delete(key);',
  ],
  [
    'record-not-inherited',
    'I45: a new primary continues with the commit records',
    `${FOLDER}/resolver.ts`,
    "record.type === 'commit'",
    'false',
  ],
  [
    'aborted-while-running',
    'I45: a running attempt is not reported as aborted',
    `${FOLDER}/participant.ts`,
    'if (isRunning(id)) return reply',
    'if (false) return reply',
  ],
  [
    'query-only-once',
    'I45: a participant asks until it has the outcome',
    `${FOLDER}/resolver.ts`,
    'this.deps.scheduler.nowMs() + QUERY_AFTER_MS',
    'Infinity',
  ],
  [
    'intents-do-not-lock',
    'I41: an inherited intent locks its keys',
    `${FOLDER}/partition-locks.ts`,
    'for (const key of intent.keys)',
    'for (const key of [])',
  ],
  [
    'marks-survive-locks',
    'I46: a lock breaks a mark',
    `${FOLDER}/participant.ts`,
    "mode === 'mark' && locks.blocks(key, true)",
    'false',
  ],
  [
    'marks-survive-changes',
    'I46: a change breaks a mark',
    `${FOLDER}/participant.ts`,
    'store.entry.version !== version',
    'false',
  ],
  [
    'transfer-without-notes',
    'I43: images and transfers have the intents',
    'src/replication/partition-state.ts',
    'all.size === 0 ?',
    'true ?',
  ],
];

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const TRANSACTION_MUTATIONS = ROWS.map(([name = '', breaks = '', file = '', find = '', put = '']) => ({
  name,
  world: 'transactions',
  breaks,
  file,
  find,
  put,
}));
