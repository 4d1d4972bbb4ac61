/** I168, on control links whose timers run in virtual time. */
import { createServer, type AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { eventLoopScheduler } from '../../../src/base/scheduling/scheduler.js';
import { acceptControlLink, ControlSendQueue, RESTS } from '../../../src/net/grpc/peer/control-link.js';
import { Link, type LinkRest } from '../../../src/net/link/link.js';
import { PLAIN } from '../../../src/net/security/dialer.js';
import { nodeIdentity } from '../../core/cluster/some-members.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { cleanups, proxy, type Wire } from './link-kinds.js';

const ignore = (): void => undefined;
let time: VirtualScheduler;

beforeEach(() => {
  time = new VirtualScheduler();
  const scheduler = { ...eventLoopScheduler, after: time.after.bind(time), nowMs: time.nowMs.bind(time) };
  const [dial, accept] = [Link.dial.bind(Link), Link.accept.bind(Link)];
  vi.spyOn(Link, 'dial').mockImplementation((options, protocol) => dial({ ...options, scheduler }, protocol));
  vi.spyOn(Link, 'accept').mockImplementation((options) => accept({ ...options, scheduler }));
});

afterEach(async () => {
  vi.restoreAllMocks();
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** On loopback, a frame and its reply pass the proxy in fewer event-loop iterations than this. */
const ITERATIONS = 20;

async function openLink(rest: LinkRest | undefined) {
  const counts = { writes: 0, replies: 0, messages: 0 };
  const handler = { admitPeer: ignore, onControl: ignore, onPeerMessages: () => void counts.messages++ };
  const deps = { handler: () => handler, onRefused: ignore, onOver: ignore };
  const server = createServer((socket) => acceptControlLink(socket, deps));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => server.close());
  const wires: Wire[] = [];
  const address = await proxy(`127.0.0.1:${(server.address() as AddressInfo).port}`, (wire) => {
    for (const socket of [wire.dialing, wire.accepting]) socket.setNoDelay(true);
    wires.push(wire);
  });
  const queue = new ControlSendQueue(address, nodeIdentity('n1', { raftId: 1 }), PLAIN, rest);
  await queue.made;
  wires[0]?.dialing.on('data', () => counts.writes++);
  wires[0]?.accepting.on('data', () => counts.replies++);
  const settle = async (): Promise<void> => {
    for (let i = 0; i < ITERATIONS; i++) await new Promise(setImmediate);
  };
  /** Lets the seconds pass, each with one message of that size if it is given. */
  const run = async (seconds: number, bytes?: number): Promise<void> => {
    for (let i = 0; i < seconds; i++) {
      await time.advance(1_000);
      const proposals = [{ type: 'normal' as const, data: new Uint8Array(bytes ?? 0) }];
      if (bytes !== undefined) queue.send({ type: 'propose', from: 1, to: 2, term: 1, proposals });
      await settle();
    }
  };
  /** Drops what that end sends, and returns the seconds until the link closes. */
  const secondsAfterCut = async (end: keyof Wire, bytes?: number): Promise<number> => {
    wires[0]?.[end].unpipe();
    let seconds = 0;
    for (; queue.isOpen && seconds < 100; seconds++) await run(1, bytes);
    return seconds;
  };
  return { queue, counts, run, secondsAfterCut };
}

test.each([
  ['urgent', 40],
  ['ordinary', 4],
] as const)('an idle %s link stays open for two minutes with %i pings', async (name, pings) => {
  const { queue, counts, run } = await openLink(RESTS[name]);
  await run(121);
  expect(queue.isOpen).toBe(true);
  expect(counts).toEqual({ writes: pings, replies: pings, messages: 0 });
});

test('a link to an earlier release pings every second', async () => {
  const { counts, run } = await openLink(undefined);
  await run(10);
  expect(counts.writes).toBe(10);
});

test('a link with work sends its pings in the same writes as its frames', async () => {
  const { counts, run } = await openLink(RESTS.urgent);
  await run(10, 100);
  expect(counts).toEqual({ writes: 10, replies: 10, messages: 10 });
});

test('a large frame follows its ping', async () => {
  const { counts, run } = await openLink(RESTS.ordinary);
  await run(10, 10_000);
  expect(counts).toMatchObject({ replies: 10, messages: 10 });
});

describe.each(['dialing', 'accepting'] as const)('when nothing arrives from the %s end', (end) => {
  test('a link that does not rest closes after five seconds', async () => {
    const { run, secondsAfterCut } = await openLink(undefined);
    await run(6);
    expect(await secondsAfterCut(end)).toBe(5);
  });

  test.each([6, 7, 8])('an urgent link that has rested for %i seconds closes no later', async (seconds) => {
    const { run, secondsAfterCut } = await openLink(RESTS.urgent);
    await run(seconds);
    const closedAfter = await secondsAfterCut(end);
    expect(closedAfter).toBeGreaterThan(2);
    expect(closedAfter).toBeLessThanOrEqual(5);
  });

  test('an urgent link with work closes neither sooner nor later', async () => {
    const { run, secondsAfterCut } = await openLink(RESTS.urgent);
    await run(6, 100);
    expect(await secondsAfterCut(end, 100)).toBe(5);
  });

  test('a link for entries closes five seconds after its first frame', async () => {
    const { run, secondsAfterCut } = await openLink(RESTS.ordinary);
    await run(10);
    expect(await secondsAfterCut(end, 100)).toBe(1 + 5);
  });
});
