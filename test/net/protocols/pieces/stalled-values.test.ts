import { expect, test } from 'vitest';
import { WorkingMemory } from '../../../../src/service/working-memory.js';
import { StalledValues } from '../../../../src/net/protocols/pieces/stalled-values.js';
import { OutgoingValues } from '../../../../src/net/protocols/pieces/value-pieces.js';

const MIB = 1024 ** 2;
const BYTES = new Uint8Array(20 * MIB);

/** Announces a value of 20 MiB for each entry, which says how many MiB of freed segments it pins. */
function announce(...freedMiB: number[]) {
  const due: (() => void)[] = [];
  const refused: string[] = [];
  const after = (_: number, task: () => void): (() => void) => (due.push(task), () => undefined);
  const scheduler = { after, soon: queueMicrotask };
  const [values, memory] = [new OutgoingValues(), new WorkingMemory({ scheduler })];
  const onRefused = (id: number, { code }: { code: string }): void => {
    refused.push(`${id} ${code}`);
    values.drop(id);
  };
  const stalled = new StalledValues({ values, memory, scheduler, onRefused });
  for (const [id, freed] of freedMiB.entries()) {
    const segments = { bytes: 200 * MIB, freedBytes: () => freed * MIB };
    values.announce(id, { parts: [BYTES], bytes: BYTES.length, segments, release: () => undefined });
    stalled.watch();
  }
  return { values, memory, refused, check: () => due.shift()?.() };
}

test('a stalled receiver is charged for freed segments, and loses the values that keep too many', () => {
  const { values, memory, refused, check } = announce(0, 100, 20, 20, 20, 20);
  check();
  expect([refused, memory.usedBytes]).toEqual([['1 OVERLOADED', '5 OVERLOADED'], 60 * MIB]);
  values.dropAll();
  check();
  expect(memory.usedBytes).toBe(0);
});

test('a receiver keeps its values for as long as it makes progress', () => {
  const { values, refused, check } = announce(100);
  values.grant(0);
  for (let i = 0; i < 2; i++) expect(values.next()?.isBorrowed).toBe(false);
  check();
  expect(refused).toEqual([]);
  check();
  expect(refused).toEqual(['0 OVERLOADED']);
});
