import { beforeEach, describe, expect, test } from 'vitest';
import { JoinRequests } from '../../../../src/actors/control/membership/join-requests.js';
import type { JoinAnswer } from '../../../../src/actors/control/ports.js';
import { DcacheError } from '../../../../src/base/errors.js';
import type { RaftId } from '../../../../src/base/ids.js';
import { LIMITS } from '../../../../src/base/limits.js';
import type { NodeIdentity } from '../../../../src/core/cluster/membership/node-identity.js';
import { CLUSTER, nodeIdentity } from '../../../core/cluster/some-members.js';

const asking = nodeIdentity('n4', { controlAddress: '10.0.0.4:7204', raftId: 0 });
const later = { ...asking, incarnation: asking.incarnation + 1 };

/** Creates a leader that admits every node. The test answers its hello messages. */
let term: number | undefined;
let hellos: { readonly address: string; answer(remote: NodeIdentity): void; fail(error: Error): void }[];
let admitted: NodeIdentity[];
let joinRequests: JoinRequests;

beforeEach(() => {
  term = 3;
  hellos = [];
  admitted = [];
  joinRequests = new JoinRequests({
    transport: {
      hello: (address) =>
        new Promise((resolve, reject) => void hellos.push({ address, answer: resolve, fail: reject })),
    },
    leading: () => {
      if (term === undefined) throw new DcacheError('NO_LEADER', 'another node leads');
      return { term, membership: { admit: (one) => Promise.resolve(admittedAs(admitted.push(one))) } };
    },
  });
});

const admittedAs = (raftId: number): JoinAnswer => ({
  type: 'admitted',
  raftId: raftId as RaftId,
  clusterId: CLUSTER,
  founders: [1],
});

describe('a joining node', () => {
  test('is called back at its address, and admitted', async () => {
    const answer = joinRequests.ask(asking, false);
    expect(hellos.map(({ address }) => address)).toEqual(['10.0.0.4:7204']);
    expect(admitted).toEqual([]);
    hellos[0]?.answer(asking);
    expect(await answer).toEqual(admittedAs(1));
    expect(admitted).toEqual([asking]);
  });

  test('is rejected if it has restarted since its request', async () => {
    const answer = joinRequests.ask(asking, false);
    hellos[0]?.answer(later);
    await expect(answer).rejects.toMatchObject({
      code: 'NODE_ID_IN_USE',
      message: expect.stringContaining('is stale') as string,
    });
    expect(admitted).toEqual([]);
  });

  test('is rejected if it is already enrolled', async () => {
    const answer = joinRequests.ask(asking, false);
    hellos[0]?.answer({ ...asking, raftId: 6 });
    await expect(answer).rejects.toMatchObject({ code: 'NODE_ID_IN_USE' });
    expect(admitted).toEqual([]);
  });

  test('is told which node owns the address that it claims', async () => {
    const answer = joinRequests.ask(asking, false);
    hellos[0]?.answer(nodeIdentity('n2', { controlAddress: asking.controlAddress, raftId: 2 }));
    await expect(answer).rejects.toMatchObject({
      code: 'NODE_ID_IN_USE',
      message: 'n4 advertises the control address 10.0.0.4:7204, which belongs to n2: give each node its own address',
    });
  });

  test('gets troubleshooting advice if it is unreachable', async () => {
    const answer = joinRequests.ask(asking, false);
    hellos[0]?.fail(new DcacheError('DEADLINE_EXCEEDED', '10.0.0.4:7204 did not answer within 1000 ms'));
    await expect(answer).rejects.toMatchObject({
      code: 'UNREACHABLE',
      message: expect.stringMatching(/leader cannot reach n4 .* did not answer .* --advertise-host/) as string,
    });
  });
});

describe('concurrent requests', () => {
  test('the request of a later incarnation waits for a slow one of an earlier incarnation', async () => {
    const first = joinRequests.ask(asking, false);
    await expect(joinRequests.ask(later, false)).rejects.toMatchObject({
      code: 'OVERLOADED',
      message: 'the leader is processing another request of a node named n4 to join; try again in a moment',
    });
    hellos[0]?.answer(asking);
    await first;
    const second = joinRequests.ask(later, false);
    hellos[1]?.answer(later);
    await second;
    expect(admitted).toEqual([asking, later]);
  });

  test('a process that asks twice is called back once', async () => {
    const answers = [joinRequests.ask(asking, false), joinRequests.ask(asking, false)];
    expect(hellos).toHaveLength(1);
    hellos[0]?.answer(asking);
    expect(await Promise.all(answers)).toEqual([admittedAs(1), admittedAs(1)]);
    expect(admitted).toHaveLength(1);
  });

  test('nodes with different names do not block each other, up to the maximum cluster size', async () => {
    const answers = Array.from({ length: LIMITS.maxNodes }, (_, i) => joinRequests.ask(nodeIdentity(`a${i}`), false));
    await expect(joinRequests.ask(asking, false)).rejects.toMatchObject({
      code: 'OVERLOADED',
      message: expect.stringContaining('requests of other nodes') as string,
    });
    for (const hello of hellos) hello.fail(new DcacheError('UNREACHABLE', 'nobody there'));
    await Promise.allSettled(answers);
    const answer = joinRequests.ask(asking, false);
    hellos.at(-1)?.answer(asking);
    expect(await answer).toEqual(admittedAs(1));
  });
});

describe('leadership', () => {
  test('a follower calls back no node', async () => {
    term = undefined;
    await expect(joinRequests.ask(asking, false)).rejects.toMatchObject({ code: 'NO_LEADER' });
    expect(hellos).toEqual([]);
  });

  test('losing it, even briefly, cancels an admission, because another leader may have admitted a later incarnation', async () => {
    for (const [i, now] of [undefined, 5].entries()) {
      term = 3;
      const answer = joinRequests.ask(asking, false);
      term = now;
      hellos[i]?.answer(asking);
      await expect(answer).rejects.toMatchObject({ code: 'NO_LEADER' });
    }
    expect(admitted).toEqual([]);
  });
});
