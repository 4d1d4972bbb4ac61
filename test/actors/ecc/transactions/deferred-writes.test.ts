import { expect, test } from 'vitest';
import { replyForCoordinator, writeForOwner } from '../../../../src/actors/ecc/transactions/clock-skew.js';
import { effectsOfCommit, type Intent, planIntent } from '../../../../src/actors/ecc/transactions/records.js';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { encodeNamedFields, decodeNamedFields } from '../../../../src/core/store/collections/hash-answers.js';
import { NO_EFFECTS } from '../../../../src/core/store/log/effects.js';
import { ALWAYS, type KeyRequest } from '../../../../src/protocol/requests.js';

const key = fromLatin1('key');
const patch: KeyRequest = { type: 'overwrite', key, offset: 2_000_000, value: key };
const deletion: KeyRequest = { type: 'delete', key, condition: ALWAYS };

test.each([
  ['an existing string is applied', 7, [patch], false, [patch]],
  ['an evicted string is skipped', 7, [patch], true, []],
  ['a new string is applied', 0, [patch], true, [patch]],
  ['a replaced string is applied', 7, [deletion, patch], true, [deletion, patch]],
])('a prepared patch of %s', (_, version, writes, isMissing, applied) => {
  const plan = planIntent({ ...NO_EFFECTS, writes }, new Map([['key', { key, version, expiresAtMs: null }]]));
  const intent: Intent = { type: 'intent', homeKey: key, keys: [key], ...plan };
  expect(effectsOfCommit(intent, () => isMissing).writes).toEqual(applied);
});

test('the TTL of a field keeps its length at an owner whose clock is ahead', () => {
  const field = { name: key, value: key, expiresAtMs: 50_000 };
  expect(writeForOwner({ type: 'change-hash', key, change: { type: 'set', fields: [field] } }, 10_000)).toMatchObject({
    change: { fields: [{ expiresAtMs: 60_000 }] },
  });
  const read = { type: 'get', key, hash: { type: 'fields', names: [key] } } as const;
  const reply = replyForCoordinator(read, encodeNamedFields([field]), 10_000);
  expect(decodeNamedFields(reply, [key])).toMatchObject([{ expiresAtMs: 40_000 }]);
});
