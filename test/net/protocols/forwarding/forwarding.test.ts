/** Tests both ends of a forwarding link on a real connection, in front of a fake cache. */
import { randomBytes } from 'node:crypto';
import { afterEach, describe, expect, test, vi } from 'vitest';
import type { Stage, WorkingMemory } from '../../../../src/service/working-memory.js';
import { DcacheError } from '../../../../src/base/errors.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { UndecodableValue } from '../../../../src/core/compression/undecodable-value.js';
import type { KvReply, ValuePart } from '../../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../../src/protocol/requests.js';
import { handshakeFrame } from '../../../../src/net/link/handshake.js';
import { RpcClient } from '../../../../src/net/protocols/forwarding/rpc-client.js';
import { forward, pendingRequest } from '../../../support/callers.js';
import { beforeTimeout, LONG_TIMEOUT_MS, waitFor } from '../../../support/wait-for.js';
import { closeAll, RawServer, linkSelf, nodeId } from '../data/link-peer.js';
import { TargetNode, ForwardingNode, closeNodes } from './target-node.js';

const key = Uint8Array.of(1);
const GET = { type: 'get', key } as const;
const SET = { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false } as const;
const MISS: KvReply = { type: 'get', value: null, version: 0 };
const DONE: KvReply = { type: 'set', applied: true, version: 1, old: null };
const large = new Uint8Array(LIMITS.largeValueBytes + 1).fill(7);

afterEach(async () => {
  await closeNodes();
  await closeAll();
});

const failureOf = (reply: Promise<unknown>): Promise<unknown> => reply.catch((error: unknown) => error);
const arrive = (node: TargetNode, count: number): Promise<void> =>
  waitFor(`${count} requests have arrived`, () => node.received.length >= count);
const setTo = (value: number): KvRequest => ({ ...SET, value: Uint8Array.of(value) });

/** Sends requests until one goes over a link. */
async function link(sender: ForwardingNode, node: TargetNode): Promise<void> {
  const { answer } = node;
  node.answer = () => MISS;
  const before = sender.by('link');
  const replies: Promise<unknown>[] = [];
  await waitFor('the session has been opened', () => {
    replies.push(forward(sender.forwarder, node.address, GET, 30_000));
    return sender.by('link') > before;
  });
  await Promise.all(replies);
  node.answer = answer;
}

/** A node to forward to, and one that has a link to it. */
async function linked(): Promise<{
  sender: ForwardingNode;
  node: TargetNode;
  ask: (request: KvRequest, timeoutMs?: number) => Promise<KvReply>;
}> {
  const node = await TargetNode.open();
  const sender = new ForwardingNode();
  await link(sender, node);
  return {
    sender,
    node,
    ask: (request, timeoutMs = 30_000) => forward(sender.forwarder, node.address, request, timeoutMs),
  };
}

test('a read keeps its order on a link, but not on a session', async () => {
  const node = await TargetNode.open();
  const sender = new ForwardingNode();
  node.answer = () => MISS;
  const keepsOrder = (): Promise<boolean> =>
    new Promise((resolve) => {
      const read = pendingRequest(GET, () => resolve(read.keptOrder));
      sender.forwarder.forward(node.address, GET, 30_000, read);
    });
  expect(await keepsOrder()).toBe(false);
  await link(sender, node);
  expect(await keepsOrder()).toBe(true);
});

test('idle links are closed, except for the four that were used last', async () => {
  const nodes: TargetNode[] = [];
  for (let i = 0; i < 6; i++) nodes.push(await TargetNode.open());
  const intervals = vi.spyOn(globalThis, 'setInterval');
  const sender = new ForwardingNode();
  const [sweep] = intervals.mock.calls.at(-1)!;
  intervals.mockRestore();
  for (const node of nodes) await link(sender, node);
  const [busy] = nodes as [TargetNode];
  const received = busy.received.length;
  const reply = forward(sender.forwarder, busy.address, GET, 170_000);
  await arrive(busy, received + 1);
  sender.skippedMs += 31_000;
  const close = vi.spyOn(RpcClient.prototype, 'close');
  sweep();
  expect(close).toHaveBeenCalledTimes(1);
  close.mockRestore();
  const before = sender.by('link');
  for (const node of nodes.slice(2)) {
    node.answer = () => MISS;
    await forward(sender.forwarder, node.address, GET, 30_000);
  }
  expect(sender.by('link')).toBe(before + 4);
  await link(sender, nodes[1]!);
  busy.received.at(-1)?.resolve(MISS);
  expect(await reply).toEqual(MISS);
});

describe('a forwarding link', () => {
  test('carries requests in order, and replies in any completion order', async () => {
    const { node, ask } = await linked();
    const replies = Array.from({ length: 3_000 }, (_, index) => ask(setTo(index % 256), 7_000));
    await arrive(node, 3_000);
    expect(node.received.map(({ request }) => request)).toEqual(replies.map((_, index) => setTo(index % 256)));
    expect(node.received.every(({ forwarded, timeoutMs }) => forwarded && timeoutMs > 0 && timeoutMs <= 7_000)).toBe(
      true,
    );
    for (const [index, { resolve }] of [...node.received.entries()].reverse()) resolve({ ...DONE, version: index + 1 });
    expect(await Promise.all(replies)).toEqual(replies.map((_, index) => ({ ...DONE, version: index + 1 })));
  });

  test('does not let later replies overwrite the values of earlier ones', async () => {
    const { node, ask } = await linked();
    const value = (index: number): Uint8Array => Buffer.alloc(20, 65 + index).subarray();
    const requests: KvRequest = { type: 'transaction', key, unchanged: [], requests: [GET] };
    let index = 0;
    node.answer = () => ({
      type: 'transaction',
      replies: [{ type: 'get', value: value(index), version: 1 }],
      encodedReply: value(index++),
    });
    const replies: KvReply[] = [];
    for (let i = 0; i < 5; i++) replies.push(await ask(requests));
    const shown = replies.map((reply) => {
      const [first] = (reply.type === 'transaction' && reply.replies) || [];
      return [first?.type === 'get' && first.value, reply.type === 'transaction' && reply.encodedReply].map(String);
    });
    expect(shown).toEqual(replies.map((_, i) => [String(new Uint8Array(value(i))), String(new Uint8Array(value(i)))]));
  });

  test('carries errors with their code and message, and stays open', async () => {
    const { node, ask } = await linked();
    const failures = [failureOf(ask(SET)), failureOf(ask({ type: 'get', key: new Uint8Array(0) }))];
    await arrive(node, 1);
    node.received[0]?.reject(new DcacheError('WRONG_NODE', 'n3 is the primary'));
    expect(await failures[0]).toMatchObject({ code: 'WRONG_NODE', message: 'n3 is the primary' });
    expect(await failures[1]).toMatchObject({ code: 'KEY_TOO_LARGE' });
    node.answer = () => DONE;
    expect(await ask(SET)).toEqual(DONE);
  });

  test('counts a refused large write under its own type', async () => {
    const { node, ask } = await linked();
    await failureOf(ask({ type: 'append', key: new Uint8Array(), value: large }));
    vi.spyOn(node.memory, 'grow').mockReturnValue(false);
    await failureOf(ask({ type: 'overwrite', key, offset: 0, value: large }, 50));
    await waitFor('both refusals are counted', () => node.cache.refusals.length === 2);
    expect(node.cache.refusals).toEqual(['append KEY_TOO_LARGE', 'overwrite OVERLOADED']);
  });

  test('is not used for a write that returns an old value, which may be large', async () => {
    const { sender, node, ask } = await linked();
    node.answer = () => DONE;
    const before = sender.by('link');
    expect(await ask({ ...SET, returnOld: true })).toEqual(DONE);
    expect(sender.by('link')).toBe(before);
  });
});

describe('a large value', () => {
  const value = randomBytes(3 * LIMITS.largeValueBytes + 5);
  const UPLOAD = { ...SET, value };
  const REDIS_GET = { ...GET, pin: true, ifLarge: 'describe' } as const;

  /** Answers gets with the parts, and returns a function that waits until none is pinned. */
  function serve(node: TargetNode, parts: readonly ValuePart[] = [value]): () => Promise<void> {
    let pinned = 0;
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    node.answer = ({ type }) => {
      if (type !== 'get') return DONE;
      pinned++;
      return { type: 'pinned', value: { parts, bytes, release: () => void pinned-- }, version: 9 };
    };
    return () => waitFor('nothing is pinned', () => pinned === 0);
  }

  /** Fills a stage until the returned function is called. */
  function exhaust(memory: WorkingMemory, stage: Stage): () => void {
    const claims = [memory.open(stage, {}), memory.open(stage, {})];
    for (const claim of claims) memory.charge(claim, memory.limitBytes);
    return () => claims.forEach((claim) => memory.release(claim));
  }

  test('is written over the link, after earlier requests, while later ones pass it', async () => {
    const { sender, node, ask } = await linked();
    const bySession = sender.by('session');
    const replies = [ask(setTo(1)), ask(UPLOAD), ask(setTo(2))];
    await arrive(node, 3);
    const [first, second, third] = node.received.map(({ request }) => request);
    expect([first, second]).toEqual([setTo(1), setTo(2)]);
    expect(third?.type === 'set' && value.equals(third.value)).toBe(true);
    for (const { resolve } of node.received) resolve(DONE);
    await Promise.all(replies);
    expect([sender.by('session'), node.memory.usedBytes]).toEqual([bySession, 0]);
  });

  test('is read over the link, whatever its parts, while later requests pass it', async () => {
    const { sender, node, ask } = await linked();
    const cuts = [0, 1, 400_000, 800_000, 2_000_000];
    const untilReleased = serve(
      node,
      cuts.map((from, i) => value.subarray(from, cuts[i + 1])),
    );
    const bySession = sender.by('session');
    const reading = ask(GET);
    expect(await Promise.race([reading, ask(SET)])).toEqual(DONE);
    const reply = await reading;
    expect(reply.type === 'get' && reply.value && [value.equals(reply.value), reply.version]).toEqual([true, 9]);
    expect((await ask(REDIS_GET)).type).toBe('pinned');
    expect([sender.by('session'), sender.memory.usedBytes]).toEqual([bySession, 0]);
    await untilReleased();
  });

  test('is only described to a Redis read that gets no memory, until it has claimed some', async () => {
    const { sender, node, ask } = await linked();
    const untilReleased = serve(node);
    exhaust(sender.memory, 'reply');
    expect(await ask(REDIS_GET)).toMatchObject({ type: 'inspect', valueBytes: value.length });
    await untilReleased();
    expect((await ask({ ...REDIS_GET, ifLarge: 'claimed' })).type).toBe('pinned');
    expect(sender.memory.waitingCount).toBe(0);
  });

  test('is released when its read times out, and the link stays usable', async () => {
    const { sender, node, ask } = await linked();
    const untilReleased = serve(node);
    const free = exhaust(sender.memory, 'download');
    const bySession = sender.by('session');
    const reading = failureOf(ask(GET));
    await waitFor('the download waits', () => sender.memory.waitingCount === 1);
    sender.skippedMs += 60_000;
    expect(await reading).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await untilReleased();
    free();
    expect((await ask(GET)).type).toBe('get');
    expect(sender.by('session')).toBe(bySession);
  });

  test.each([
    ['a timeout', 'UNREACHABLE'],
    ['a closed link', 'UNREACHABLE'],
    ['a stop', 'SHUTTING_DOWN'],
  ])('is definitely not written after %s before its last piece', async (event, code) => {
    const { sender, node, ask } = await linked();
    exhaust(node.memory, 'forwarded-input');
    const writing = failureOf(ask(UPLOAD));
    await waitFor('the upload waits', () => node.memory.waitingCount === 1);
    if (event === 'a timeout') sender.skippedMs += 60_000;
    else if (event === 'a closed link') sender.forwarder.close();
    else await node.forwardingServer.close(LONG_TIMEOUT_MS);
    expect(await writing).toMatchObject({ code });
    await waitFor('the upload is dropped', () => node.memory.waitingCount === 0);
    expect(node.received).toHaveLength(0);
  });

  test('has an unknown outcome if the link breaks after its last piece', async () => {
    const { node, ask } = await linked();
    const writing = failureOf(ask(UPLOAD));
    await arrive(node, 1);
    await node.breakLinks();
    expect(await writing).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });

  test('is sent in full by a node that stops', async () => {
    const { sender, node, ask } = await linked();
    serve(node);
    const free = exhaust(sender.memory, 'download');
    const reading = ask(GET);
    await waitFor('the download waits', () => sender.memory.waitingCount === 1);
    const closing = node.forwardingServer.close(LONG_TIMEOUT_MS);
    free();
    expect((await reading).type).toBe('get');
    await closing;
  });

  test.each([10_000, value.length])('fails alone if it cannot be decompressed after %i bytes', async (bytes) => {
    const { node, ask } = await linked();
    const decompress = (): never => {
      throw new UndecodableValue('the block is damaged');
    };
    const untilReleased = serve(node, [value.subarray(0, bytes), { length: 100, decompress }]);
    expect(await Promise.all([failureOf(ask(GET)), ask(SET)])).toMatchObject([{ code: 'CHECKSUM_MISMATCH' }, DONE]);
    await untilReleased();
  });
});

describe('a request that times out', () => {
  test('has an unknown outcome if it is a write, and its late reply is not mistaken for another', async () => {
    const { sender, node, ask } = await linked();
    const failure = failureOf(ask(SET));
    await arrive(node, 1);
    sender.skippedMs = 60_000;
    expect(await failure).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' });
    const next = ask(GET);
    await arrive(node, 2);
    node.received[0]?.resolve(DONE);
    node.received[1]?.resolve(MISS);
    expect(await next).toEqual(MISS);
  });
});

describe('when the link breaks', () => {
  test('a sent write has an unknown outcome; reads and unsent writes are not applied', async () => {
    const { node, ask } = await linked();
    const replies = Array.from({ length: LIMITS.maxForwardsInFlight + 5 }, (_, index) =>
      failureOf(ask(index === 0 ? GET : SET)),
    );
    await arrive(node, LIMITS.maxForwardsInFlight);
    await node.close();
    const codes = (await Promise.all(replies)).map((error) => error instanceof DcacheError && error.code);
    expect(codes[0]).toBe('UNREACHABLE');
    expect(new Set(codes.slice(1, -5))).toEqual(new Set(['OUTCOME_UNKNOWN']));
    expect(codes.slice(-5)).toEqual(Array(5).fill('UNREACHABLE'));
    expect(node.received).toHaveLength(LIMITS.maxForwardsInFlight);
  });

  test('requests fall back to the session, and later return to a link', async () => {
    const { sender, node } = await linked();
    node.answer = () => DONE;
    const before = [sender.by('session'), sender.by('link')] as const;
    await node.breakLinks();
    const replies: Promise<KvReply>[] = [];
    await waitFor('there is a link again', () => {
      // the link may close meanwhile
      replies.push(forward(sender.forwarder, node.address, GET, 30_000).catch(() => DONE));
      return sender.by('session') > before[0] && sender.by('link') > before[1] + 1;
    });
    for (const reply of await Promise.all(replies)) expect(reply).toEqual(DONE);
  });

  test('because it is closed locally, unsent requests are definitely not applied', async () => {
    const { sender, ask } = await linked();
    const failure = failureOf(ask(SET));
    sender.forwarder.close();
    expect(await failure).toMatchObject({ code: 'UNREACHABLE', outcome: 'not-done' });
  });
});

test('a link is established with a node whose flags name another code, as after a reshape', async () => {
  const node = await TargetNode.open(linkSelf('n2', 1, { k: 2 }));
  node.answer = () => DONE;
  const sender = new ForwardingNode();
  await waitFor('the link is used', () => {
    void forward(sender.forwarder, node.address, SET, 5_000).catch(() => undefined);
    return sender.by('link') > 0;
  });
  expect(await forward(sender.forwarder, node.address, SET, 5_000)).toEqual(DONE);
});

describe('no link is established', () => {
  test('to a node that does not announce support for it, like older ones', async () => {
    const node = await TargetNode.open(linkSelf('n2'), 'nothing');
    node.answer = () => DONE;
    const sender = new ForwardingNode();
    for (let i = 0; i < 50; i++) expect(await forward(sender.forwarder, node.address, SET, 5_000)).toEqual(DONE);
    expect([sender.by('link'), sender.by('session')]).toEqual([0, 50]);
  });

  test.each([
    ['of another cluster', linkSelf('n2', 1, { clusterId: 'd2'.repeat(16) }), /n1 to cluster c1/],
    ['that is another node', linkSelf('n3'), /expects n2, but this is n3/],
  ])('with a node %s: the session is used, and the log has the reason', async (_, self, reason) => {
    const node = await TargetNode.open(self);
    node.answer = () => DONE;
    const sender = new ForwardingNode();
    const refused = (): string[] =>
      sender.logger.records.filter(({ level }) => level === 'warn').map(({ fields }) => String(fields['cause']));
    await waitFor('it is refused', () => {
      void failureOf(forward(sender.forwarder, node.address, SET, 5_000));
      return refused().length > 0;
    });
    expect(await forward(sender.forwarder, node.address, SET, 5_000)).toEqual(DONE);
    expect(refused()).toEqual([expect.stringMatching(reason)]);
    expect(sender.by('link')).toBe(0);
  });
});

describe('a node that stops', () => {
  test('answers accepted requests, and reports the rest as definitely not applied', async () => {
    const { sender, node } = await linked();
    const outcomes: Promise<unknown>[] = [];
    const isOver = { ofLink: false };
    // The load continues until the link has closed.
    const load = (async () => {
      while (!isOver.ofLink) {
        if (sender.by('link') < 100_000) outcomes.push(failureOf(forward(sender.forwarder, node.address, SET, 30_000)));
        await new Promise((resolve) => setImmediate(resolve));
      }
    })();
    await arrive(node, 50);
    const closed = node.forwardingServer.close(30_000);
    const accepted = node.received.length;
    node.answer = () => DONE; // the session owns it from now on
    for (const { resolve } of node.received) resolve({ ...DONE, version: 2 });
    await closed;
    isOver.ofLink = true;
    await load;
    const results = await Promise.all(outcomes);
    expect(results.filter((result) => result instanceof DcacheError && result.outcome === 'unknown')).toEqual([]);
    expect(results.filter((result) => (result as { version?: number }).version === 2)).toHaveLength(accepted);
  });

  test('does not wait for idle links', async () => {
    const { node } = await linked();
    await beforeTimeout('the server has closed', node.forwardingServer.close(LONG_TIMEOUT_MS));
  });
});

describe('a misbehaving peer', () => {
  /** Completes the handshake as n2, and then stays silent. */
  async function stalledNode(): Promise<{ raw: RawServer; node: TargetNode }> {
    const raw = await RawServer.open((connection) => {
      connection.socket.write(handshakeFrame(linkSelf('n2'), nodeId('n1'), 'forwarding'));
      connection.socket.pause();
    });
    const node = await TargetNode.open(linkSelf('n2'), { address: raw.peer('n2').dataAddress });
    node.answer = () => DONE;
    return { raw, node };
  }

  test('is detected when it is unresponsive', async () => {
    const { node } = await stalledNode();
    const sender = new ForwardingNode(linkSelf('n1'), 20);
    const failures: Promise<unknown>[] = [];
    await waitFor('a request has gone over the link', () => {
      failures.push(failureOf(forward(sender.forwarder, node.address, SET, 60_000)));
      return sender.by('link') > 0;
    });
    const outcomes = await Promise.all(failures);
    expect(outcomes.at(-1)).toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      message: expect.stringContaining('nothing was received') as unknown,
    });
  });

  test('has requests rejected as not applied when its backlog is too large', async () => {
    const { node } = await stalledNode();
    const sender = new ForwardingNode(linkSelf('n1'), 60_000);
    await waitFor('a request has gone over the link', () => {
      void failureOf(forward(sender.forwarder, node.address, SET, 60_000));
      return sender.by('link') > 0;
    });
    const value = new Uint8Array(LIMITS.largeValueBytes);
    const fitting = Math.floor(LIMITS.maxForwardUnsentBytes / value.length) - 1;
    const outcomes = Array.from({ length: fitting }, () =>
      failureOf(forward(sender.forwarder, node.address, { ...SET, value }, 60_000)),
    );
    const refused = await failureOf(forward(sender.forwarder, node.address, { ...SET, value }, 60_000));
    expect(refused).toMatchObject({ code: 'OVERLOADED', outcome: 'not-done' });
    sender.forwarder.close();
    await Promise.all(outcomes);
  });
});
