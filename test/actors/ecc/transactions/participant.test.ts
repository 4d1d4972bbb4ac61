/** Plays the interleavings of two-phase commit that random runs rarely meet, against one partition. */
import { beforeEach, expect, test } from 'vitest';
import {
  decodeResponse,
  type LockMode,
  NO_TOKEN,
  requestWith,
  type Response,
} from '../../../../src/actors/ecc/transactions/messages.js';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { NO_EFFECTS } from '../../../../src/core/store/log/effects.js';
import { ALWAYS, NO_EXPIRY, type KeyRequest } from '../../../../src/protocol/requests.js';
import { GET, ServedPartition, set, type Tracked } from '../partition/served-partition.js';

const key = fromLatin1('k');
const value = fromLatin1('new');
const WRITE: KeyRequest = { type: 'set', key, value, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };

let served: ServedPartition;
beforeEach(() => void (served = new ServedPartition()));

const responseTo = ({ outcome }: Tracked): Response | undefined =>
  outcome && 'encodedReply' in outcome ? decodeResponse(outcome.encodedReply) : undefined;
const verdictOn = (sent: Tracked): string | undefined => responseTo(sent)?.verdict;
const tokenIn = (sent?: Tracked): Response['token'] => (sent && responseTo(sent)?.token) ?? NO_TOKEN;

const lock = (id: string, ageMs = 1, mode: LockMode = 'write'): Tracked =>
  served.execute(requestWith({ type: 'lock', id, token: NO_TOKEN, ageMs, mode, homeKey: key }, key));
const send = (type: 'validate' | 'commit' | 'abort' | 'query', id: string, lockset?: Tracked): Tracked =>
  served.execute(requestWith({ type, id, token: tokenIn(lockset) }, key));
const prepare = (id: string, lockset: Tracked, write = WRITE as KeyRequest): Tracked =>
  served.execute(
    requestWith({ type: 'prepare', id, token: tokenIn(lockset), effects: { ...NO_EFFECTS, writes: [write] } }, key),
  );

test('an older transaction preempts the lock of a younger one, whose token stays invalid', () => {
  const younger = lock('young', 2);
  expect(verdictOn(lock('old', 1))).toBe('yes');
  send('abort', 'old');
  expect(verdictOn(lock('young', 2))).toBe('yes');
  expect(verdictOn(prepare('young', younger))).toBe('no');
});

test('waiters respect an intent, and then go in order of age behind plain requests', () => {
  prepare('holder', lock('holder', 9));
  const [younger, old, get] = [lock('young', 3), lock('old', 2), served.execute(GET)];
  served.commit();
  expect([younger.outcome, old.outcome, get.outcome]).toEqual([undefined, undefined, undefined]);
  send('commit', 'holder');
  served.commit();
  expect([verdictOn(younger), verdictOn(old)]).toEqual([undefined, 'yes']);
  expect(get.outcome).toMatchObject({ value });
});

test('a lock request is returned before its deadline, unless the holder is stuck', () => {
  const waitAlmostUntilDeadline = (id: string): unknown => {
    const waiter = lock(id, 2);
    Object.assign(waiter.pending, { timeoutMs: 1_000, deadlineMs: served.scheduler.nowMs() + 400 });
    served.service.dropSettled();
    return waiter.outcome;
  };
  lock('holder', 1);
  expect(waitAlmostUntilDeadline('first')).toMatchObject({ code: 'KEY_LOCKED' });
  served.scheduler.hold(5_000);
  expect(waitAlmostUntilDeadline('second')).toBeUndefined();
});

test('a vote waits for the commit of its intent', () => {
  const vote = prepare('t', lock('t'));
  expect(vote.outcome).toBeUndefined();
  served.commit();
  expect(verdictOn(vote)).toBe('yes');
});

test('a read-only vote waits until the data read is committed, and needs the lease', () => {
  served.execute(set('uncommitted'));
  const vote = send('validate', 't', lock('t'));
  expect(vote.outcome).toBeUndefined();
  served.commit();
  expect(verdictOn(vote)).toBe('yes');
  served.lease.isHeld = false;
  expect(verdictOn(send('validate', 'u', lock('u')))).not.toBe('yes');
});

test.each([
  ['commit', 'yes'],
  ['query', 'no'],
] as const)('a %s of an unknown transaction waits for an entry of its own', (type, verdict) => {
  const sent = send(type, 'unknown');
  expect(sent.outcome).toBeUndefined();
  served.commit();
  expect(verdictOn(sent)).toBe(verdict);
});

test('a watch on a missing key is invalidated if the key is created and deleted', () => {
  const mark = lock('t', 1, 'mark');
  served.committed(set('brief'));
  served.committed({ type: 'delete', key, condition: ALWAYS });
  expect(verdictOn(send('validate', 't', mark))).toBe('no');
});

test.each([
  ['commit', true],
  ['abort', false],
] as const)('after a late %s of a longer TTL, the key exists: %s', (outcome, found) => {
  served.committed(set('v', { lifetime: { type: 'ttl', ttlMs: 100 } }));
  prepare('t', lock('t'), { type: 'expire', key, lifetime: { type: 'until', atMs: served.wallMs + 60_000 } });
  served.wallMs += 500;
  served.service.maintenance.step();
  send(outcome, 't');
  const inspect = served.execute({ type: 'inspect', key });
  served.commit();
  expect(inspect.outcome).toMatchObject({ found });
});

test('a key that has expired under its lock cannot get a longer TTL', () => {
  served.committed(set('v', { lifetime: { type: 'ttl', ttlMs: 100 } }));
  const lockset = lock('t');
  served.wallMs += 500;
  expect(verdictOn(prepare('t', lockset, { type: 'expire', key, lifetime: NO_EXPIRY }))).toBe('no');
});

test('a count and a flush wait for an intent, which therefore restores no key', () => {
  prepare('t', lock('t'));
  const [count, flush] = [served.execute({ type: 'count' }), served.execute({ type: 'flush' })];
  served.commit();
  send('commit', 't');
  served.commit();
  expect([count.outcome, flush.outcome, served.execute(GET).outcome]).toMatchObject([
    { keys: 1 },
    { removed: 1 },
    { value: null },
  ]);
});

test('a flush releases an unprepared lock', () => {
  const lockset = lock('t');
  served.committed({ type: 'flush' });
  expect(verdictOn(prepare('t', lockset))).toBe('no');
});
