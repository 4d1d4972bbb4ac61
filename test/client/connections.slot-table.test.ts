import { beforeEach, expect, test } from 'vitest';
import { SlotTable } from '../../src/client/connections.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import { eccTopology, raftTopology } from '../support/topology.js';

const get = (key: string): KvRequest => ({ type: 'get', key: new TextEncoder().encode(key) });
/** Slots 0..4095 are the first partition's, and so on. 'foo' has slot 12182, 'bar' 5061, as in Redis Cluster. */
const PRIMARIES = ['n1:1', 'n2:1', 'n2:2', 'n3:1'];

let table: SlotTable;

beforeEach(() => {
  table = new SlotTable();
  table.update(eccTopology([], 2, PRIMARIES, 5));
});

test('a key maps to the primary of its slot, and keys with one hash tag share a primary', () => {
  expect(table.primaryFor(get('bar'))).toBe('n2:1');
  expect(table.primaryFor(get('foo'))).toBe('n2:2');
  expect(table.primaryFor(get('{foo}.1'))).toBe('n2:2');
});

test('no primary is known for requests without a single key, nor in raft mode', () => {
  expect(table.primaryFor({ type: 'count' })).toBeUndefined();
  const empty = new SlotTable();
  expect(empty.update(raftTopology(['n1:1'], 'n1:1'))).toBe(false);
  expect(empty.primaryFor(get('foo'))).toBeUndefined();
});

test('an older map is ignored, and an equally new one is accepted', () => {
  expect(table.update(eccTopology([], 2, ['a:1', 'a:1', 'a:1', 'a:1'], 4))).toBe(false);
  expect(table.primaryFor(get('foo'))).toBe('n2:2');
  expect(table.update(eccTopology([], 2, ['a:1', 'a:1', 'a:1', 'a:1'], 5))).toBe(true);
  expect(table.primaryFor(get('foo'))).toBe('a:1');
});

test('a forgotten primary is learned from the next topology', () => {
  table.invalidate('n2:2');
  expect(table.primaryFor(get('foo'))).toBeUndefined();
  expect(table.primaryFor(get('bar'))).toBe('n2:1');
  expect(table.names('n2:2')).toBe(false);
  table.update(eccTopology([], 2, PRIMARIES, 1));
  expect(table.primaryFor(get('foo'))).toBe('n2:2');
});

test('an invalid topology is ignored, and an invalid address counts as unknown', () => {
  expect(table.update(eccTopology([], 3, PRIMARIES, 9))).toBe(false);
  table.update(eccTopology([], 2, ['n1:1', 'n2:1', 'nowhere', ''], 9));
  expect(table.primaryFor(get('foo'))).toBeUndefined();
});
