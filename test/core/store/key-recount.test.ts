import fc from 'fast-check';
import { expect, test } from 'vitest';
import { keyIn } from '../../../src/protocol/databases.js';
import { KeyRecount } from '../../../src/core/store/key-recount.js';
import { ALWAYS, NO_EXPIRY } from '../../../src/protocol/requests.js';
import type { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { newestStore } from '../../support/newest-formats.js';

function change(store: SegmentKvStore, number: number, isSet: boolean): void {
  const key = keyIn(number % 3, Buffer.from(`key ${number}`));
  const value = new Uint8Array(number === 0 ? 600_000 : 10);
  if (isSet) store.apply({ type: 'set', key, value, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false });
  else store.apply({ type: 'delete', key, condition: ALWAYS });
}

test('a recount is exact for each database, whatever changes between its steps', () => {
  const steps = fc.array(fc.tuple(fc.nat(59), fc.constantFrom('set', 'delete', 'set', 'delete', 'loss')), {
    size: 'medium',
  });
  const property = fc.property(steps, (changes) => {
    const stores = [newestStore(), newestStore()] as const;
    const [store, model] = stores;
    for (const each of stores) for (let number = 0; number < 40; number++) change(each, number, true);
    store.segmentStore.values.onLost(7);
    const recount = new KeyRecount(store.segmentStore);
    for (let i = 0; recount.step(2) === 'unfinished'; i++) {
      const [number, kind] = changes[i] ?? [1, 'set'];
      if (kind === 'loss') store.segmentStore.values.onLost(1);
      else for (const each of stores) change(each, number, kind === 'set');
    }
    expect(store.read({ type: 'count' }, 0)).toEqual(model.read({ type: 'count' }, 0));
  });
  fc.assert(property, { numRuns: 30 });
});
