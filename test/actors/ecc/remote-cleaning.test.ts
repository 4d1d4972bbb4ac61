/** Tests that no node evicts or refuses while cleaning, on any node, can free the memory. */
import { afterEach, describe, expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { Prng } from '../../../src/base/prng.js';
import { ALWAYS, type KvRequest } from '../../../src/protocol/requests.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { type Outcome, VirtualNodes } from './virtual-nodes.js';

const MIB = 1024 * 1024;
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const set = (key: string, size: number): Extract<KvRequest, { type: 'set' }> => ({
  type: 'set',
  key: bytes(key),
  value: new Uint8Array(size),
  lifetime: { type: 'ttl', ttlMs: 3_600_000 },
  condition: ALWAYS,
  returnOld: false,
});
const isHit = (outcome: Outcome): boolean =>
  !(outcome instanceof DcacheError) && outcome?.type === 'get' && outcome.value !== null;

/** Each workload keeps at most 8 MB in one partition, and leaves several times the memory limit as dead bytes. */
const WORKLOADS: Record<string, (step: number, prng: Prng) => KvRequest> = {
  'loading one hash': (step) => ({
    type: 'change-hash',
    key: bytes('hash'),
    change: {
      type: 'set',
      fields: range(60).map((i) => ({ name: bytes(`${step} ${i}`), value: new Uint8Array(1_000) })),
    },
  }),
  'transactions that overwrite one hash tag': (_, prng) => ({
    type: 'transaction',
    key: bytes('{tag}'),
    unchanged: [],
    requests: [...new Set(range(60).map(() => prng.below(1_000)))].map((i) => set(`{tag}${i}`, 8_000)),
  }),
};

describe('three nodes with RS(2,1)', () => {
  let cluster: VirtualNodes;

  afterEach(() => {
    expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
  });

  const policies = ['noeviction', 'lru', 'ttl'] as const;
  test.each(Object.keys(WORKLOADS).flatMap((workload) => policies.map((policy) => [workload, policy] as const)))(
    '%s with %s refuses no write and evicts no key',
    async (workload, policy) => {
      cluster = new VirtualNodes(3, () => ({ maxBytes: 24 * MIB, policy }));
      await cluster.updateMap(5, newMap(2, 1));
      const all = (requests: readonly KvRequest[]): Promise<Outcome[]> =>
        cluster.executeAll(requests, 5_000, () => undefined);
      const others = range(600).map((i) => `other ${i}`);
      await all(others.map((key) => set(key, 500)));
      const prng = new Prng(1);
      const requests = range(130).map((step) => WORKLOADS[workload]?.(step, prng) ?? set('', 0));
      // Each request follows the previous reply at once, so the primary never finds time to clean.
      const errors: string[] = [];
      let answered = 0;
      const sendNext = (): void => {
        const request = requests[answered];
        const onAnswer = (outcome: Outcome): void => {
          if (outcome instanceof DcacheError || outcome?.type === 'rejected') errors.push(outcome.message);
          answered++;
          cluster.scheduler.soon(sendNext);
        };
        if (request !== undefined)
          cluster.node(1).side.ask(request, 5_000, false, { onReply: onAnswer, onFailure: onAnswer });
      };
      sendNext();
      for (let ms = 0; ms < 600_000 && answered < requests.length; ms += 100) await cluster.scheduler.advance(100);
      expect({ answered, errors }).toEqual({ answered: requests.length, errors: [] });
      const reads = await all(others.map((key) => ({ type: 'get', key: bytes(key) })));
      expect(reads.filter(isHit)).toHaveLength(others.length);
    },
  );
});
