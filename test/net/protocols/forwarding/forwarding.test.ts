/** Tests both ends of a forwarding link on a real connection, in front of a fake cache. */
import { afterEach, describe, expect, test } from 'vitest';
import { DcacheError } from '../../../../src/base/errors.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { ALWAYS, FOREVER, type KvReply, type KvRequest } from '../../../../src/core/store/requests.js';
import { handshakeFrame } from '../../../../src/net/link/handshake.js';
import { forward } from '../../../support/callers.js';
import { beforeTimeout, LONG_TIMEOUT_MS, waitFor } from '../../../support/wait-for.js';
import { closeAll, HandServer, linkSelf, nodeId } from '../data/link-peer.js';
import { AskedNode, Asker, closeNodes } from './asked-node.js';

const key = Uint8Array.of(1);
const GET = { type: 'get', key } as const;
const SET = { type: 'set', key, value: key, lifetime: FOREVER, condition: ALWAYS, returnOld: false } as const;
const MISS: KvReply = { type: 'get', value: null, version: 0 };
const DONE: KvReply = { type: 'set', applied: true, version: 1, old: null };
const large = new Uint8Array(LIMITS.largeValueBytes + 1).fill(7);

afterEach(async () => {
  await closeNodes();
  await closeAll();
});

const failureOf = (reply: Promise<unknown>): Promise<unknown> => reply.catch((error: unknown) => error);
const arrive = (node: AskedNode, count: number): Promise<void> =>
  waitFor(`${count} requests have arrived`, () => node.asked.length >= count);
const setTo = (value: number): KvRequest => ({ ...SET, value: Uint8Array.of(value) });

/** Sends requests until one goes over a link. */
async function link(asker: Asker, node: AskedNode): Promise<void> {
  const { answer } = node;
  node.answer = () => MISS;
  const before = asker.by('link');
  const replies: Promise<unknown>[] = [];
  await waitFor('the session has been opened', () => {
    replies.push(forward(asker.forwarder, node.address, GET, 30_000));
    return asker.by('link') > before;
  });
  await Promise.all(replies);
  node.answer = answer;
}

/** A node to forward to, and one that has a link to it. */
async function linked(): Promise<{
  asker: Asker;
  node: AskedNode;
  ask: (request: KvRequest, timeoutMs?: number) => Promise<KvReply>;
}> {
  const node = await AskedNode.open();
  const asker = new Asker();
  await link(asker, node);
  return {
    asker,
    node,
    ask: (request, timeoutMs = 30_000) => forward(asker.forwarder, node.address, request, timeoutMs),
  };
}

describe('a forwarding link', () => {
  test('carries requests there in order, and replies back in whatever order they are ready', async () => {
    const { node, ask } = await linked();
    const replies = Array.from({ length: 3_000 }, (_, place) => ask(setTo(place % 256), 7_000));
    await arrive(node, 3_000);
    expect(node.asked.map(({ request }) => request)).toEqual(replies.map((_, place) => setTo(place % 256)));
    expect(node.asked.every(({ forwarded, timeoutMs }) => forwarded && timeoutMs > 0 && timeoutMs <= 7_000)).toBe(true);
    for (const [place, { resolve }] of [...node.asked.entries()].reverse()) resolve({ ...DONE, version: place + 1 });
    expect(await Promise.all(replies)).toEqual(replies.map((_, place) => ({ ...DONE, version: place + 1 })));
  });

  test('leaves values of answers as they are, whatever is answered later', async () => {
    const { node, ask } = await linked();
    const value = (place: number): Uint8Array => Buffer.alloc(20, 65 + place).subarray();
    const requests: KvRequest = { type: 'transaction', key, unchanged: [], requests: [GET] };
    let place = 0;
    node.answer = () => ({
      type: 'transaction',
      replies: [{ type: 'get', value: value(place), version: 1 }],
      encodedReply: value(place++),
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
    node.asked[0]?.reject(new DcacheError('WRONG_NODE', 'n3 is the primary'));
    expect(await failures[0]).toMatchObject({ code: 'WRONG_NODE', message: 'n3 is the primary' });
    expect(await failures[1]).toMatchObject({ code: 'KEY_TOO_LARGE' });
    node.answer = () => DONE;
    expect(await ask(SET)).toEqual(DONE);
  });

  test('is not used for large values, nor for old ones that may be large', async () => {
    const { asker, node, ask } = await linked();
    node.answer = ({ type }) => (type === 'get' ? { type, value: large, version: 1 } : DONE);
    const before = asker.by('link');
    expect(await ask({ ...SET, value: large })).toEqual(DONE);
    expect(await ask({ ...SET, returnOld: true })).toEqual(DONE);
    expect(asker.by('link')).toBe(before);
    const bySession = asker.by('session');
    const reply = await ask(GET);
    expect(reply.type === 'get' && reply.value !== null && Buffer.compare(reply.value, large)).toBe(0);
    expect([asker.by('link'), asker.by('session')]).toEqual([before + 1, bySession + 1]);
  });

  test('releases a pinned large value, so that it is requested over the session', async () => {
    const { node, ask } = await linked();
    let pinned = 0;
    node.answer = () => {
      pinned++;
      const release = (): void => void pinned--;
      return { type: 'pinned', value: { parts: [large], bytes: large.length, release }, version: 1 };
    };
    const reply = await ask(GET);
    expect(reply.type === 'get' && reply.value?.length).toBe(large.length);
    await waitFor('nothing is pinned', () => pinned === 0);
  });
});

describe('a request whose time runs out', () => {
  test('is unknown if it is a write, and its late answer is not taken for another', async () => {
    const { asker, node, ask } = await linked();
    const failure = failureOf(ask(SET));
    await arrive(node, 1);
    asker.skippedMs = 60_000;
    expect(await failure).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' });
    const next = ask(GET);
    await arrive(node, 2);
    node.asked[0]?.resolve(DONE);
    node.asked[1]?.resolve(MISS);
    expect(await next).toEqual(MISS);
  });
});

describe('when the link breaks', () => {
  test('a write that was written is unknown, a read and what has not been written are not done', async () => {
    const { node, ask } = await linked();
    const replies = Array.from({ length: LIMITS.maxForwardsInFlight + 5 }, (_, place) =>
      failureOf(ask(place === 0 ? GET : SET)),
    );
    await arrive(node, LIMITS.maxForwardsInFlight);
    await node.close();
    const codes = (await Promise.all(replies)).map((error) => error instanceof DcacheError && error.code);
    expect(codes[0]).toBe('UNREACHABLE');
    expect(new Set(codes.slice(1, -5))).toEqual(new Set(['OUTCOME_UNKNOWN']));
    expect(codes.slice(-5)).toEqual(Array(5).fill('UNREACHABLE'));
    expect(node.asked).toHaveLength(LIMITS.maxForwardsInFlight);
  });

  test('requests go over the session, and after a while over a link again', async () => {
    const { asker, node } = await linked();
    node.answer = () => DONE;
    const before = [asker.by('session'), asker.by('link')] as const;
    await node.breakLinks();
    const replies: Promise<KvReply>[] = [];
    await waitFor('there is a link again', () => {
      // the link may close meanwhile
      replies.push(forward(asker.forwarder, node.address, GET, 30_000).catch(() => DONE));
      return asker.by('session') > before[0] && asker.by('link') > before[1] + 1;
    });
    for (const reply of await Promise.all(replies)) expect(reply).toEqual(DONE);
  });

  test('by its own closing, what has not been written is definitely not done', async () => {
    const { asker, ask } = await linked();
    const failure = failureOf(ask(SET));
    asker.forwarder.close();
    expect(await failure).toMatchObject({ code: 'UNREACHABLE', outcome: 'not-done' });
  });
});

describe('no link is made', () => {
  test('to a node that does not announce support for it, like older ones', async () => {
    const node = await AskedNode.open(linkSelf('n2'), 'nothing');
    node.answer = () => DONE;
    const asker = new Asker();
    for (let i = 0; i < 50; i++) expect(await forward(asker.forwarder, node.address, SET, 5_000)).toEqual(DONE);
    expect([asker.by('link'), asker.by('session')]).toEqual([0, 50]);
  });

  test.each([
    ['of another cluster', linkSelf('n2', 1, { clusterId: 'd2'.repeat(16) }), /n1 to cluster c1/],
    ['of another code', linkSelf('n2', 1, { k: 2 }), /uses the code 2\+2/],
    ['that is another node', linkSelf('n3'), /expects n2, but this is n3/],
  ])('with a node %s: the session is used, and the log has the reason', async (_, self, reason) => {
    const node = await AskedNode.open(self);
    node.answer = () => DONE;
    const asker = new Asker();
    const refused = (): string[] =>
      asker.logger.records.filter(({ level }) => level === 'warn').map(({ fields }) => String(fields['cause']));
    await waitFor('it is refused', () => {
      void failureOf(forward(asker.forwarder, node.address, SET, 5_000));
      return refused().length > 0;
    });
    expect(await forward(asker.forwarder, node.address, SET, 5_000)).toEqual(DONE);
    expect(refused()).toEqual([expect.stringMatching(reason)]);
    expect(asker.by('link')).toBe(0);
  });
});

describe('a node that stops', () => {
  test('answers what it has accepted, and says of the rest that it is definitely not done', async () => {
    const { asker, node } = await linked();
    const outcomes: Promise<unknown>[] = [];
    const isOver = { ofLink: false };
    // The load continues until the link has closed.
    const load = (async () => {
      while (!isOver.ofLink) {
        if (asker.by('link') < 100_000) outcomes.push(failureOf(forward(asker.forwarder, node.address, SET, 30_000)));
        await new Promise((resolve) => setImmediate(resolve));
      }
    })();
    await arrive(node, 50);
    const closed = node.forwardingServer.close(30_000);
    const accepted = node.asked.length;
    node.answer = () => DONE; // the session owns it from now on
    for (const { resolve } of node.asked) resolve({ ...DONE, version: 2 });
    await closed;
    isOver.ofLink = true;
    await load;
    const results = await Promise.all(outcomes);
    expect(results.filter((result) => result instanceof DcacheError && result.outcome === 'unknown')).toEqual([]);
    expect(results.filter((result) => (result as { version?: number }).version === 2)).toHaveLength(accepted);
  });

  test('does not wait for links on which nothing is asked', async () => {
    const { node } = await linked();
    await beforeTimeout('the server has closed', node.forwardingServer.close(LONG_TIMEOUT_MS));
  });
});

describe('a misbehaving end', () => {
  /** Completes the handshake as n2, and then stays silent. */
  async function deafNode(): Promise<{ hand: HandServer; node: AskedNode }> {
    const hand = await HandServer.open((end) => {
      end.socket.write(handshakeFrame(linkSelf('n2'), nodeId('n1'), 'forwarding'));
      end.socket.pause();
    });
    const node = await AskedNode.open(linkSelf('n2'), { address: hand.peer('n2').dataAddress });
    node.answer = () => DONE;
    return { hand, node };
  }

  test('is noticed when it is silent', async () => {
    const { node } = await deafNode();
    const asker = new Asker(linkSelf('n1'), 20);
    const failures: Promise<unknown>[] = [];
    await waitFor('a request has gone over the link', () => {
      failures.push(failureOf(forward(asker.forwarder, node.address, SET, 60_000)));
      return asker.by('link') > 0;
    });
    const outcomes = await Promise.all(failures);
    expect(outcomes.at(-1)).toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      message: expect.stringContaining('nothing was received') as unknown,
    });
  });

  test('has requests refused as not done when too many bytes wait for it', async () => {
    const { node } = await deafNode();
    const asker = new Asker(linkSelf('n1'), 60_000);
    await waitFor('a request has gone over the link', () => {
      void failureOf(forward(asker.forwarder, node.address, SET, 60_000));
      return asker.by('link') > 0;
    });
    const value = new Uint8Array(LIMITS.largeValueBytes);
    const fitting = Math.floor(LIMITS.maxForwardBacklogBytes / value.length) - 1;
    const outcomes = Array.from({ length: fitting }, () =>
      failureOf(forward(asker.forwarder, node.address, { ...SET, value }, 60_000)),
    );
    const refused = await failureOf(forward(asker.forwarder, node.address, { ...SET, value }, 60_000));
    expect(refused).toMatchObject({ code: 'OVERLOADED', outcome: 'not-done' });
    asker.forwarder.close();
    await Promise.all(outcomes);
  });
});
