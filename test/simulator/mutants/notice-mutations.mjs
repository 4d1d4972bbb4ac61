/** Lists the planted bugs in the announcement of commits (docs/internals/replication.md, I155). */

const primary = 'src/core/replication/primary.ts';
const held = 'src/actors/ecc/held-notices.ts';

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const NOTICE_MUTATIONS = [
  {
    name: 'release-not-awaited',
    breaks: 'I155 a: a release is announced by an Append, whose reply frees the segment',
    scenario: 'a seal and a release are the last entries',
    file: primary,
    find: 'recorder.takeSealed() || isReleasing',
    put: 'recorder.takeSealed()',
  },
  {
    name: 'seal-not-awaited',
    breaks: 'I155 a: a seal is announced by an Append',
    scenario: 'a seal and a release are the last entries',
    file: primary,
    find: 'recorder.takeSealed() || isReleasing',
    put: 'isReleasing',
  },
  {
    name: 'notice-held-for-good',
    breaks: 'I155 b: a notice that finds no other message is sent by itself',
    scenario: 'a commit notice waits for another message',
    file: held,
    find: 'nowMs - held.sinceMs >= MAX_HOLD_MS',
    put: 'nowMs - held.sinceMs >= MAX_HOLD_MS * Infinity',
  },
];
