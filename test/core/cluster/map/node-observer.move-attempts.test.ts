import { expect, test } from 'vitest';
import type { MapCommand } from '../../../../src/core/cluster/map/map-commands.js';
import { MoveAttempts } from '../../../../src/core/cluster/map/node-observer.js';
import { applyAll, declared, incarnationOf, newMap, node } from '../some-maps.js';

const MAP = newMap(2, 1);
const MOVING = applyAll(MAP, [{ type: 'begin-move', group: 0, epoch: 1, position: 1, member: incarnationOf(4) }]);
const stop: MapCommand = { type: 'stop-joining', group: 0, member: incarnationOf(4), joinIndex: 10 };

test('the target of a failed move is skipped with an exponential backoff', () => {
  const attempts = new MoveAttempts();
  const fail = (nowMs: number): number => {
    attempts.onMap(MAP, MOVING, nowMs);
    attempts.onMap(MOVING, applyAll(MOVING, [stop]), nowMs);
    return (attempts.blockedUntilMs.get(node(4)) ?? 0) - nowMs;
  };
  expect([fail(0), fail(5_000), fail(10_000)]).toEqual([2_000, 4_000, 8_000]);
  for (let i = 0; i < 20; i++) fail(20_000);
  expect(fail(30_000)).toBe(600_000);
});

test('a move that is aborted for another member does not count against its target', () => {
  const attempts = new MoveAttempts();
  const without1 = applyAll(MOVING, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) }]);
  expect(without1.groups[0]?.joining).toEqual([]);
  attempts.onMap(MOVING, without1, 0);
  expect(attempts.blockedUntilMs.size).toBe(0);
});

test('a successful move resets the backoff', () => {
  const attempts = new MoveAttempts();
  attempts.onMap(MOVING, applyAll(MOVING, [stop]), 0);
  const declarations = [declared(MOVING, 0, 1, incarnationOf(4), 10)];
  const moved = applyAll(MOVING, [
    { type: 'promote', group: 0, epoch: 1, member: incarnationOf(4), joinIndex: 10, declarations },
  ]);
  attempts.onMap(MOVING, moved, 1);
  expect(attempts.blockedUntilMs.size).toBe(0);
});
