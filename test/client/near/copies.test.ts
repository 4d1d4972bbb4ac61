import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Copies, type CopyInit, type Lease } from '../../../src/client/near/copies.js';

const COPY_BYTES = 240 + 2 * 4;

const newLease = (): Lease => ({ untilMs: 1, byTag: new Map(), unreportedDrops: new Set(), reportingDrops: new Set() });
const nameOf = (tag: number): string => String(tag).padStart(4, '0');
const metadataOf = (lease: Lease, tag: number, version = 1): CopyInit => ({
  name: nameOf(tag),
  text: '',
  isAscii: true,
  version,
  endMs: undefined,
  lease,
  tag,
});

test('a lookup returns the latest copy of exactly the held keys, within the size limit', () => {
  const step = fc.tuple(fc.constantFrom('add', 'add', 'remove', 'find'), fc.nat(150));
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 200 }), fc.array(step, { size: 'large' }), (capacity, steps) => {
      const [copies, lease, versions] = [new Copies(capacity * COPY_BYTES), newLease(), new Map<number, number>()];
      for (const [version, [what, tag]] of steps.entries()) {
        if (what === 'add') {
          copies.add(metadataOf(lease, tag, version));
          versions.set(tag, version);
        } else if (what === 'remove') copies.remove(lease.byTag.get(tag));
        const isHeld = what === 'add' || (what === 'find' && lease.byTag.has(tag));
        expect(copies.find(nameOf(tag), 0)?.version).toBe(isHeld ? versions.get(tag) : undefined);
      }
      expect([copies.count, copies.bytes]).toEqual([lease.byTag.size, lease.byTag.size * COPY_BYTES]);
      expect(copies.count).toBeLessThanOrEqual(capacity);
      for (const [tag, copy] of lease.byTag) expect(copies.find(nameOf(tag), 0)).toBe(copy);
    }),
    { numRuns: 30 },
  );
});

test('copies that are read survive eviction, and the node is notified of the evicted ones', () => {
  const [copies, lease] = [new Copies(10 * COPY_BYTES), newLease()];
  for (let tag = 0; tag < 100; tag++) {
    copies.add(metadataOf(lease, tag));
    expect(copies.find(nameOf(0), 0)).toBeDefined();
  }
  expect([lease.unreportedDrops.size, lease.unreportedDrops.has(0)]).toEqual([90, false]);
});
