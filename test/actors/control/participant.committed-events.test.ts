import { expect, test } from 'vitest';
import { committedEvent } from '../../../src/actors/control/participant.js';
import { transferListOf } from '../../../src/actors/runtime/hand-over.js';
import type { Entry } from '../../../src/core/raft/types.js';

const entry = (index: number, data: Uint8Array): Entry => ({ type: 'normal', term: 1, index, data });

test('entries within a large message transfer only their own bytes to the other thread', () => {
  const message = new Uint8Array(1_000_000).map((_, i) => i);
  const entries = [
    entry(1, message.subarray(10, 110)),
    entry(2, message.subarray(500, 500)),
    entry(3, message.subarray(7, 9)),
  ];
  const event = committedEvent(entries);
  expect(event).toEqual({ type: 'committed', entries });
  expect(transferListOf([event]).map(({ byteLength }) => byteLength)).toEqual([102]);
  expect(message.length).toBe(1_000_000);
});

test('small entries are copied', () => {
  const event = committedEvent([entry(1, Uint8Array.of(1, 2))]);
  expect(transferListOf([event])).toEqual([]);
});
