import { expect, test } from 'vitest';
import { Timeline } from '../timeline.js';
import { failoversByFloods } from './floods.js';

const timeline = new Timeline();
timeline.begin('backup', 'backup', [], 0);
timeline.begin('flood', 'flood n1', [], 10);
timeline.begin('kill', 'kill n2', ['n2'], 20);

const lineAt = (atMs: number, fields: object): string => JSON.stringify({ time: new Date(atMs), ...fields });

test('a removal is blamed on a flood unless another fault is in effect', () => {
  const lines = [5, 15, 25].map((atMs) => lineAt(atMs, { change: 'remove' }));
  expect(failoversByFloods(['a notice', ...lines].join('\n'), 'ecc', timeline, 0)).toEqual([lines[1]]);
});

test('a planned removal excuses only that of its own node', () => {
  const planned = new Timeline();
  planned.begin('flood', 'flood n1', [], 0);
  planned.begin('membership', 'remove and add n2', ['n2'], 0);
  const lines = ['n2', 'n4'].map((member) => lineAt(5, { change: 'remove', member }));
  expect(failoversByFloods(lines.join('\n'), 'ecc', planned, 0)).toEqual([lines[1]]);
});

test('in raft mode a new term is a failover, but another view of the same leader is not', () => {
  const lines = [1, 1, 2, 3].map((term, i) => lineAt(6 * (i + 1), { role: 'leader', term }));
  expect(failoversByFloods(lines.join('\n'), 'raft', timeline, 0)).toEqual([lines[2]]);
});
