import { expect, test, vi } from 'vitest';
import { IncomingValues, OutgoingValues } from '../../../src/grpc/session/value-pieces.js';

test('a value arrives whole though some of its parts are empty, as buckets of a collection may be', () => {
  const [outgoing, incoming, release] = [new OutgoingValues(), new IncomingValues(), vi.fn()];
  const parts = [[], [1, 2], [], [3], []].map((bytes) => Uint8Array.from(bytes));
  outgoing.announce(7, { parts, bytes: 3, release });
  outgoing.grant(7);
  incoming.expect(7, 3);
  const arrived = [outgoing.next(), outgoing.next()].map(
    (piece) => piece && [incoming.add(7, piece.data), piece.isLast],
  );
  expect(arrived).toEqual([
    [undefined, false],
    [Uint8Array.of(1, 2, 3), true],
  ]);
  outgoing.drop(7);
  expect(release).toHaveBeenCalledOnce();
});
