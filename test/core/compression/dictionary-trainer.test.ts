import { createHash } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { MIN_VALUES, trainDictionary } from '../../../src/core/compression/dictionary-trainer.js';
import { tryDictionary } from '../../../src/core/compression/dictionary-trial.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const text = (value: Uint8Array): string => new TextDecoder('latin1').decode(value);
/** Returns a unique token of 32 letters and digits. */
const tokenOf = (seed: string): string => createHash('md5').update(seed).digest('hex');

const session = (user: number): string =>
  JSON.stringify({
    cookie: { originalMaxAge: 86_400_000, httpOnly: true, path: '/' },
    csrfSecret: tokenOf(`csrf ${user}`),
    passport: { user: { id: tokenOf(`id ${user}`), email: `${tokenOf(`mail ${user}`)}@example.org`, role: 'editor' } },
    // The values come from a small set of users.
    company: tokenOf(`company ${Math.floor(user / (MIN_VALUES - 1))}`),
    views: user % 7,
  });

const SESSIONS = Array.from({ length: 900 }, (_, user) => session(user));

describe('a dictionary', () => {
  const dictionary = text(trainDictionary(SESSIONS.map(bytes), 65_535));

  test('contains the substrings common to the values', () => {
    expect(dictionary).toContain('"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/"},"csrfSecret":"');
    expect(dictionary).toContain('@example.org","role":"editor"');
  });

  test('omits substrings found in fewer than ten values', () => {
    for (let user = 0; user < SESSIONS.length; user++) {
      const secrets = ['csrf', 'id', 'mail'].map((kind) => tokenOf(`${kind} ${user}`));
      secrets.push(tokenOf(`company ${Math.floor(user / (MIN_VALUES - 1))}`));
      for (const secret of secrets) {
        for (let at = 0; at + 8 <= secret.length; at++) {
          if (dictionary.includes(secret.slice(at, at + 8)))
            throw new Error(`${secret.slice(at, at + 8)} of user ${user}`);
        }
      }
    }
  });

  test('is empty if nothing is common, and never exceeds its maximum length', () => {
    const random = Array.from({ length: 300 }, (_, i) => bytes(tokenOf(`a ${i}`) + tokenOf(`b ${i}`)));
    expect(trainDictionary(random, 65_535)).toHaveLength(0);
    expect(trainDictionary(SESSIONS.map(bytes), 100).length).toBeLessThanOrEqual(100);
  });

  test('is evaluated on held-out values, each counted once', () => {
    const values = SESSIONS.map(bytes);
    const job = { values, present: undefined, mostBytes: 65_535 };
    const trial = tryDictionary(job);
    expect(trial.share).toBeLessThan(0.7);
    expect(trial.presentShare).toBe(1);
    expect(tryDictionary({ ...job, present: trial.dictionary }).presentShare).toBeCloseTo(trial.share);
    // Twenty keys with the same value count as one value.
    const copies = Array.from({ length: 20 }, () => bytes(session(1)));
    expect(tryDictionary({ ...job, values: copies }).dictionary).toHaveLength(0);
  });
});
