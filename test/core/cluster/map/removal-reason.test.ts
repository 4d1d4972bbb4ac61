import { expect, test } from 'vitest';
import { type RemovalReason, removalReason } from '../../../../src/core/cluster/map/removal-reason.js';
import { incarnationOf, newMap } from '../some-maps.js';
import { NOW, observe, waitingFor } from '../some-observations.js';

const MAP = newMap(3, 2);
const SILENT = { 1: { heardMsAgo: 800 } };
const reason = (changes: Parameters<typeof observe>[2], changed = {}): RemovalReason =>
  removalReason(MAP, observe(MAP, 5, changes, changed), incarnationOf(1));

test('silence and a broken link are incidents', () => {
  expect(reason(SILENT)).toEqual({ text: 'it has sent no heartbeat for 800 ms', incident: 'flapping' });
  expect(reason({ 4: { report: waitingFor(1) } })).toEqual({ text: 'its link to n4 is broken', incident: 'flapping' });
  expect(reason({ 1: { report: waitingFor(4, 5) } }).incident).toBe('link');
});

test('a restart, a stop, a stalled leader and the fault of a peer are not', () => {
  expect(reason({ 1: { incarnation: 2 } })).toEqual({ text: 'it has restarted' });
  expect(reason({ 1: { report: { leaving: true } } })).toEqual({ text: 'it is stopping, or its disk has failed' });
  expect(reason(SILENT, { awakeSinceMs: NOW - 10 }).incident).toBeUndefined();
  expect(reason({ 1: { report: waitingFor(4) } })).toEqual({ text: 'its link to n4 is broken' });
});
