import { createHash } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { MIN_VALUES, type Sample, trainDictionary } from '../../../src/core/compression/dictionary-trainer.js';
import { tryDictionary } from '../../../src/core/compression/dictionary-trial.js';
import { ZSTANDARD } from '../../support/compression.js';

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

const samplesOf = (values: readonly string[]): Sample[] =>
  values.map((value, owner) => ({ bytes: bytes(value), owner }));

describe('a dictionary', () => {
  const dictionary = text(trainDictionary(samplesOf(SESSIONS), 65_535));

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

  test('omits what only the parts of one collection or large string share', () => {
    const entries = Array.from({ length: 100 }, (_, i) => ({
      bytes: bytes(`${i} ${tokenOf('owner')} ${i}`),
      owner: i % (MIN_VALUES - 1),
    }));
    expect(trainDictionary(entries, 65_535)).toHaveLength(0);
  });

  test('is empty if nothing is common, and never exceeds its maximum length', () => {
    const random = Array.from({ length: 300 }, (_, i) => tokenOf(`a ${i}`) + tokenOf(`b ${i}`));
    expect(trainDictionary(samplesOf(random), 65_535)).toHaveLength(0);
    expect(trainDictionary(samplesOf(SESSIONS), 100).length).toBeLessThanOrEqual(100);
  });

  test('is evaluated on held-out values, each counted once', () => {
    const job = { samples: samplesOf(SESSIONS), present: undefined, maxBytes: 65_535 };
    const trial = tryDictionary(job, ZSTANDARD);
    expect(trial.share).toBeLessThan(0.7);
    expect(trial.presentShare).toBe(1);
    expect(tryDictionary({ ...job, present: trial.dictionary }, ZSTANDARD).presentShare).toBeCloseTo(trial.share);
    const same = { ...job, present: trial.dictionary, fruitlessShare: trial.share };
    expect(tryDictionary(same, ZSTANDARD).dictionary).toBe(trial.dictionary);
    expect(tryDictionary({ ...same, fruitlessShare: trial.share / 2 }, ZSTANDARD).dictionary).not.toBe(
      trial.dictionary,
    );
    // Twenty keys with the same value count as one value.
    const copies = Array.from({ length: 20 }, () => session(1));
    expect(text(tryDictionary({ ...job, samples: samplesOf(copies) }, ZSTANDARD).dictionary)).not.toContain(
      'csrfSecret',
    );
  });
});
