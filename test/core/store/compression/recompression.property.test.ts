/** Compares a store that is recompressed between random writes with one that never compresses. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { concatBytes } from '../../../../src/base/bytes.js';
import type { LoggedWrite } from '../../../../src/core/store/log/logged-writes.js';
import { ALWAYS } from '../../../../src/protocol/requests.js';
import { runs } from '../../../support/effort.js';
import { noise } from '../../../support/noise.js';
import { bytes, SMALL_LAYOUT } from '../store-fixture.js';
import { CompressedStore, textOf } from './compressed-store.js';

const KEYS = ['a', 'b', 'c'];
const HOUR = { type: 'ttl', ttlMs: 3_600_000 } as const;
const someKey = fc.constantFrom(...KEYS);
const someName = fc.nat(12).map((i) => bytes(`f${i}`));
const someValue = fc
  .tuple(fc.constantFrom(0, 70, 300, 513, 3_000, 20_000), fc.constantFrom(0, 0, 200, 900), fc.nat(3))
  .map(([textBytes, noiseBytes, seed]) => concatBytes([textOf(textBytes, seed), noise(seed, noiseBytes)]));

const someWrite: fc.Arbitrary<LoggedWrite> = fc
  .tuple(someKey.map(bytes), someKey.map(bytes))
  .chain(([key, from]) =>
    fc.oneof<fc.Arbitrary<LoggedWrite>[]>(
      someValue.map((value) => ({ type: 'append', key, value })),
      fc.tuple(fc.nat(9_000), someValue).map(([offset, value]) => ({ type: 'overwrite', key, offset, value })),
      fc.constant({ type: 'delete', key, condition: ALWAYS }),
      fc
        .array(fc.record({ name: someName, value: someValue }), { minLength: 1, maxLength: 6 })
        .map((fields) => ({ type: 'change-hash', key, change: { type: 'set', fields } })),
      fc
        .array(someName, { minLength: 1 })
        .map((names) => ({ type: 'change-hash', key, change: { type: 'remove', names } })),
      fc.constant({ type: 'change-hash', key, change: { type: 'rename', from: concatBytes([from]) } }),
    ),
  )
  .filter(
    (write) =>
      !(write.type === 'change-hash' && write.change.type === 'rename' && write.change.from[0] === write.key[0]),
  );

const someStep = fc.oneof(
  { weight: 6, arbitrary: someWrite },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('put' as const), name: someKey, value: someValue }) },
  { weight: 5, arbitrary: fc.constantFrom(...(['plan', 'plan', 'rewrite', 'rewrite', 'open'] as const)) },
);

test.each([
  ['ecc', true],
  ['raft', false],
])('compression as in %s mode changes no reply, and its accounts stay exact', (_, isImmediate) => {
  fc.assert(
    fc.property(fc.array(someStep, { minLength: 20, maxLength: 60 }), fc.boolean(), (steps, usesBlocks) => {
      const store = new CompressedStore({ layout: SMALL_LAYOUT, isImmediate, usesBlocks });
      const plain = new CompressedStore({ layout: SMALL_LAYOUT });
      const expectSameValues = (): void => {
        for (const key of KEYS) {
          const [found, wanted] = [store, plain].map(
            (each) => each.get(key, { hash: { type: 'any' } }) ?? bytes('none'),
          );
          expect(Buffer.compare(found!, wanted!)).toBe(0);
        }
      };
      const planned: LoggedWrite[] = [];
      store.open();
      for (const step of steps) {
        if (step === 'open') store.open();
        else if (step === 'plan') planned.push(...store.plan());
        else if (step === 'rewrite') for (const write of planned.splice(0)) store.apply(write);
        else if (step.type === 'put')
          expect(store.set(step.name, step.value)).toEqual(plain.set(step.name, step.value));
        else expect(store.apply(step)).toEqual(plain.apply(step));
        for (const key of KEYS.map(bytes))
          for (const each of [store, plain]) each.apply({ type: 'expire', key, lifetime: HOUR });
        expectSameValues();
      }
      // Deleted collections are freed lazily.
      for (const each of [store.leader, store.follower]) for (let i = 1; i < 5; i++) each.advanceTime(i);
      store.settle();
      expectSameValues();
      expect(store.dictionariesInUse().filter((number) => number !== store.compressor.number)).toEqual([]);
      expect(store.segments.values.expiringBytes).toBe(store.liveBytes);
      if (!isImmediate) expect(store.follower.stateHash()).toBe(store.leader.stateHash());
    }),
    { numRuns: runs(100) },
  );
});
