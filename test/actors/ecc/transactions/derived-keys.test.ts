import { beforeEach, expect, test } from 'vitest';
import { DerivedKeys } from '../../../../src/actors/ecc/transactions/derived-keys.js';
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../../src/base/bytes.js';
import { LIMITS } from '../../../../src/base/limits.js';
import type { ScriptedTransaction } from '../../../../src/protocol/programs.js';
import { requestFor } from '../../../../src/redis/requests/program-request.js';

let derived: DerivedKeys;
beforeEach(() => void (derived = new DerivedKeys()));

const requestOf = (keys: readonly string[]): ScriptedTransaction =>
  requestFor(keys.map(fromLatin1), { program: EMPTY_BYTES, readsOnly: false });
const learn = (keys: readonly string[], ...others: string[]): void =>
  derived.learn([requestOf(keys)], [...keys, ...others].map(fromLatin1));
const predict = (...keys: string[]): string[] => derived.predict(requestOf(keys)).map(toLatin1);

test('a suffix is applied to the key at the same position of a request of the same shape', () => {
  learn(['q', 'job:7'], 'job:7:lock', 'job:71', 'other');
  expect(predict('q', 'job:8')).toEqual(['job:8:lock']);
  expect([predict('r', 'job:8'), predict('q', 'job:8', 'x')]).toEqual([[], []]);
});

test('a key that the last transaction did not use is no longer predicted', () => {
  learn(['q', 'job:7'], 'job:7:lock');
  learn(['q', 'job:8']);
  expect(predict('q', 'job:9')).toEqual([]);
});

test('a key that cannot be stored is not predicted', () => {
  learn(['q', 'job:7'], 'job:7:lock');
  expect(predict('q', 'k'.repeat(LIMITS.maxKeyBytes))).toEqual([]);
});

test('the numbers of shapes and of predicted keys are bounded', () => {
  for (let i = 0; i < 1_000; i++) learn([`q${i}`], ...Array.from({ length: 100 }, (_, n) => `q${i}:${n}`));
  expect([predict('q0').length, predict('q999').length]).toEqual([0, 16]);
});
