/** Tests client routing in ecc mode, where each node is primary for a part of the slots. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { partitionOfSlot, slotOf } from '../../src/base/slots.js';
import { DcacheClient } from '../../src/client/client.js';
import { isBulkSet, type KvRequest } from '../../src/protocol/requests.js';
import { FakeNode, mapAnswers } from '../support/fake-node.js';
import { eccTopology } from '../support/topology.js';
import { waitFor } from '../support/wait-for.js';

const K = 2;
const KEYS = Array.from({ length: 24 }, (_, i) => `key ${i}`);

let nodes: FakeNode[];
let client: DcacheClient;
let mapIndex: number;

/**
 * Starts three nodes that share one store. Group g has its two partitions on nodes g and g + 1. The client knows only
 * the first node.
 */
beforeEach(async () => {
  const answers = mapAnswers();
  nodes = await Promise.all([1, 2, 3].map(() => FakeNode.start(answers)));
  mapIndex = 1;
  announce(nodes, primaries());
  client = await connected();
  await client.mget(KEYS);
  await waitFor('all are connected', () => nodes.every(({ sessions }) => sessions === 1));
  for (const node of nodes) node.received.length = 0;
});

/** Returns a client that has fetched the topology. */
async function connected(): Promise<DcacheClient> {
  const made = new DcacheClient({ endpoints: [nodes[0]?.address ?? ''] });
  await made.count();
  return made;
}

afterEach(async () => {
  await client.close();
  for (const node of nodes) await node.kill();
});

/**
 * Returns the address of each partition's primary.
 * @param replacements Replaces a node, by index.
 */
function primaries(replacements: Readonly<Record<number, number>> = {}): string[] {
  const holders = [0, 1, 1, 2, 2, 0];
  return holders.map((holder) => nodes[replacements[holder] ?? holder]?.address ?? '');
}

function announce(listeners: readonly FakeNode[], addresses: readonly string[]): void {
  const all = nodes.map(({ address }) => address);
  for (const node of listeners) node.setTopology(eccTopology(all, K, addresses, mapIndex));
}

function primaryOf(key: string, addresses = primaries()): string {
  const { group, position } = partitionOfSlot(slotOf(new TextEncoder().encode(key)), 3, K);
  return addresses[group * K + position] ?? '';
}

const keysOf = ({ received }: FakeNode): string[] =>
  received
    .flatMap((request): readonly KvRequest[] => (isBulkSet(request) ? request.requests : [request]))
    .flatMap((request) => ('key' in request ? [new TextDecoder().decode(request.key)] : []));

test('a request about a key goes straight to the primary of its slot', async () => {
  await client.mset(KEYS.map((key) => [key, 'value']));
  for (const node of nodes)
    expect(keysOf(node).sort()).toEqual(KEYS.filter((key) => primaryOf(key) === node.address).sort());
  expect(await client.mget(KEYS)).toEqual(KEYS.map(() => 'value'));
  expect(nodes.every((node) => keysOf(node).length > 0)).toBe(true);
});

test('a request without a single key goes to the current node', async () => {
  await client.mget(KEYS);
  await client.count();
  const counts = nodes.map(({ received }) => received.filter(({ type }) => type === 'count').length);
  expect(counts).toEqual([1, 0, 0]);
});

test('the current node handles the first requests while the client connects to a primary', async () => {
  const [first, second] = nodes as [FakeNode, FakeNode];
  const [key = ''] = KEYS.filter((other) => primaryOf(other) === second.address);
  const newClient = await connected();
  await newClient.set(key, '1');
  expect([keysOf(first), keysOf(second)]).toEqual([[key], []]);
  await waitFor('the primary is connected', () => second.sessions === 2);
  await newClient.set(key, '2');
  expect(keysOf(second)).toEqual([key]);
  await newClient.close();
});

test('requests for a failed primary go through a node that forwards them', async () => {
  await client.mget(KEYS);
  await nodes[1]?.kill();
  await client.mset(KEYS.map((key) => [key, 'value']));
  const [first] = nodes as [FakeNode];
  const lost = KEYS.filter((key) => primaryOf(key) === nodes[1]?.address);
  expect(keysOf(first)).toEqual(expect.arrayContaining(lost));
});

test('a new map is followed as soon as a node sends it', async () => {
  await client.mget(KEYS);
  mapIndex = 2;
  const acting = primaries({ 1: 2 });
  announce(nodes, acting);
  await waitFor('the old primary is disconnected', () => nodes[1]?.sessions === 0);
  for (const node of nodes) node.received.length = 0;
  await client.mget(KEYS);
  for (const node of nodes) expect(keysOf(node)).toEqual(KEYS.filter((key) => primaryOf(key, acting) === node.address));
});

test('a node that reports it is not the primary gets no more requests for those slots', async () => {
  const [, second] = nodes as [FakeNode, FakeNode];
  second.answer = () => Promise.reject(new DcacheError('WRONG_NODE', 'this node is not the primary of that slot'));
  await client.mset(KEYS.map((key) => [key, 'value']));
  const refused = second.received.length;
  expect(refused).toBeGreaterThan(0);
  expect(await client.mget(KEYS)).toEqual(KEYS.map(() => 'value'));
  expect(second.received).toHaveLength(refused);
});

test('before the groups are created everything goes to one node', async () => {
  const singleNode = await FakeNode.start(mapAnswers());
  singleNode.setTopology(eccTopology([singleNode.address, ...nodes.map(({ address }) => address)], 0, [], 0));
  const early = new DcacheClient({ endpoints: [singleNode.address] });
  await early.mset(KEYS.map((key) => [key, 'value']));
  expect(singleNode.received).toHaveLength(KEYS.length);
  await early.close();
  await singleNode.kill();
});

test('the client leaves a node that is excluded as slow', async () => {
  const all = nodes.map(({ address }) => address);
  const topology = { ...eccTopology(all, K, primaries({ 0: 1 }), 2), excluded: all.slice(0, 1) };
  for (const node of nodes) node.setTopology(topology);
  await waitFor('its session has ended', () => nodes[0]?.sessions === 0);
  await Promise.all([client.count(), client.mget(KEYS)]);
  expect(nodes[0]?.received).toEqual([]);
});
