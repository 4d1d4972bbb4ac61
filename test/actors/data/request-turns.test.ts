import { expect, test } from 'vitest';
import type { PendingRequest } from '../../../src/actors/data/pending-request.js';
import { RequestTurns } from '../../../src/actors/data/request-turns.js';
import { pendingRequest } from '../../support/callers.js';
import { PlantedBug } from '../../support/planted-bug.js';

test('the later requests of a client get their turns after an error in an earlier one', () => {
  const tasks: (() => void)[] = [];
  let hasTime = false;
  const enqueue = (_command: string, task: () => void): void => void tasks.push(task);
  const turns = new RequestTurns({ hasTime: () => hasTime, enqueue, nextIteration: enqueue }, undefined);
  const [first, second] = [1, 2].map((key) => pendingRequest({ type: 'get', key: Uint8Array.of(key) }));
  const ran: PendingRequest[] = [];
  turns.maybeDefer(first!, () => {
    throw new PlantedBug();
  });
  turns.maybeDefer(second!, (pending) => ran.push(pending));
  hasTime = true;
  expect(tasks.shift()).toThrow(PlantedBug);
  tasks.shift()?.();
  expect(ran).toEqual([second]);
  expect(turns.maybeDefer(first!, () => undefined)).toBe(false);
});
