/**
 * Lists the bugs to inject into the near cache, in the format of mutations.mjs. They are hunted in ecc mode runs that
 * all have near readers.
 */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const NEAR_MUTATIONS = [
  {
    name: 'promise-from-its-arrival',
    world: 'near',
    breaks: 'I30 b: a promise counts from when it was asked for',
    file: 'src/client/near/holding.ts',
    find: 'lease.untilMs, atMs + durationMs)',
    put: 'lease.untilMs, this.nowMs() + durationMs)',
  },
  {
    name: 'promise-beyond-the-lease',
    world: 'near',
    breaks: 'I30 b: a promise ends before the lease of its group',
    file: 'src/actors/ecc/service-factory.ts',
    find: 'lease.remainingMsFor(id)',
    put: '1_000',
  },
  {
    name: 'let-go-while-held',
    scenario: 'a primary hands over while a silent near cache holds its key',
    breaks: 'I30 e: a node reports that it has stepped down only when no promise is in force',
    file: 'src/actors/ecc/local-group.ts',
    find: 'return isHeld ?',
    put: 'return false ?',
  },
  {
    name: 'holder-forgotten-with-his-link',
    world: 'near',
    breaks: 'I30 c: a holder whose link breaks is waited for',
    file: 'src/service/near/near-session.ts',
    find: 'after(2 * NEAR_LEASE_MS,',
    put: 'after(0,',
  },
  {
    name: 'recall-without-room-for-drift',
    scenario: 'a key is written while a silent near cache holds it',
    breaks: "I30 c: the primary's wait allows for drift",
    file: 'src/service/near/near-holds.ts',
    find: 'forMs * rules.drift',
    put: 'forMs',
  },
  {
    name: 'read-while-recalled',
    world: 'near',
    breaks: 'I30 c: no read shows a change before its recall has finished',
    file: 'src/actors/ecc/partition/fast-path.ts',
    find: 'if (holds?.recalls.affects(tag) === true) return false;',
    put: '',
  },
  {
    name: 'end-without-recall',
    world: 'near',
    breaks: 'I30 c: what ends a key recalls it too',
    file: 'src/core/store/watch/key-event-buffer.ts',
    find: "this.onChanged(key, 'absent');",
    put: 'this.watch.onChanged(key);',
  },
  {
    name: 'lapsed-holder-not-told',
    world: 'near',
    breaks: 'I30 c: a client that may renew is notified of every recall',
    file: 'src/service/near/near-session.ts',
    find: "send({ type: 'recall', partition, tag });",
    put: "if (recall === undefined) return undefined; send({ type: 'recall', partition, tag });",
  },
];
