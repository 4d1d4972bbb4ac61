/** Lists the bugs to inject into the reservations of blocked clients. Each names the scenario that catches it. */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const RESERVATION_MUTATIONS = [
  {
    name: 'plain-request-ignores-reservation',
    breaks: 'I56: no request sees a reserved element',
    scenario: 'requests follow a push that wakes a client in ecc mode',
    file: 'src/actors/ecc/partition/slow-path.ts',
    find: 'if (this.reservations.maybeDefer(pending)) return;',
    put: '',
  },
  {
    name: 'coordinator-ignores-reservation',
    breaks: 'I56: no request sees a reserved element',
    scenario: 'requests follow a push that wakes a client in ecc mode',
    file: 'src/actors/locked-keys/fetched-keys.ts',
    find: 'snapshot?.reservedMs !== undefined',
    put: 'false',
  },
  {
    name: 'follower-reads-reserved-key',
    breaks: 'I56: no request sees a reserved element',
    scenario: 'requests follow a push that wakes a client in raft mode',
    file: 'src/actors/raft-mode/reserved-keys.ts',
    find: 'if (isAwaited) this.unannounced.push(key);',
    put: '',
  },
  {
    name: 'write-follows-unapplied-push',
    breaks: 'I56: no request sees a reserved element',
    scenario: 'requests follow a push that wakes a client in raft mode',
    file: 'src/actors/raft-mode/reserved-keys.ts',
    find: 'maybeDefer(write, isPushing)',
    put: 'maybeDefer(write)',
  },
  {
    name: 'program-sees-push-on-its-overlay',
    breaks: 'I56: no request sees a reserved element',
    scenario: 'requests follow a push that wakes a client in raft mode',
    file: 'src/redis/scripts/program-run.ts',
    find: 'wokenBy?.get(textOf(key)) ?? script',
    put: 'script',
  },
  {
    name: 'request-waits-for-later-clients',
    breaks: 'I56: a request waits only for earlier clients',
    scenario: 'a key stays reserved for ever new clients in ecc mode',
    file: 'src/core/store/watch/reservations.ts',
    find: 'waitedMs <= reservedMs',
    put: 'true',
  },
];
