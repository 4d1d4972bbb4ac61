import { expect, test, vi } from 'vitest';
import { LIMITS } from '../../../../src/base/limits.js';
import { IncomingValues, OutgoingValues } from '../../../../src/net/protocols/pieces/value-pieces.js';

test('a value arrives intact although some parts are empty, as collection buckets may be', () => {
  const [outgoing, incoming, release] = [new OutgoingValues(), new IncomingValues(), vi.fn()];
  const parts = [[], [1, 2], [], [3], []].map((bytes) => Uint8Array.from(bytes));
  outgoing.announce(7, { parts, bytes: 3, release });
  outgoing.grant(7);
  incoming.expect(7, 3);
  const piece = outgoing.next();
  expect(piece && [incoming.add(7, piece.data), piece.isLast]).toEqual([Uint8Array.of(1, 2, 3), true]);
  outgoing.drop(7);
  expect(release).toHaveBeenCalledOnce();
});

test('many small parts travel in few pieces, none of which exceeds the limit', () => {
  const outgoing = new OutgoingValues();
  const parts = [...Array.from({ length: 1_000 }, (_, i) => Buffer.alloc(400, i)), Buffer.alloc(1_000_000, 1)];
  outgoing.announce(7, { parts, bytes: 1_400_000, release: () => undefined });
  outgoing.grant(7);
  const pieces: Uint8Array[] = [];
  for (let piece = outgoing.next(); piece !== undefined; piece = outgoing.next()) pieces.push(piece.data);
  expect(pieces.length).toBeLessThan(6);
  expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThanOrEqual(LIMITS.valuePieceBytes);
  expect(Buffer.concat(pieces).equals(Buffer.concat(parts))).toBe(true);
});
