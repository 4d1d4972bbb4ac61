/** Runs one set of network faults against both ends of every kind of link. Their timers run in virtual time. */
import { crc32 } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { eventLoopScheduler, type Scheduler } from '../../../src/base/scheduling/scheduler.js';
import { emptyFrame } from '../../../src/net/link/frame.js';
import { Link } from '../../../src/net/link/link.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { waitFor } from '../../support/wait-for.js';
import { closeAll } from '../protocols/data/link-peer.js';
import { closeNodes } from '../protocols/forwarding/target-node.js';
import { cleanups, LINK_KINDS, proxy, type Send, type Wire } from './link-kinds.js';

const ENDS = ['dialing', 'accepting'] as const;
const MIB = 1024 * 1024;

let time: VirtualScheduler;
/** Every link that the test has caused, oldest first. */
let links: Record<keyof Wire, Link[]>;
let wires: Wire[];
let isStalled: boolean;

beforeEach(() => {
  time = new VirtualScheduler();
  links = { dialing: [], accepting: [] };
  wires = [];
  isStalled = false;
  const scheduler: Scheduler = { ...eventLoopScheduler, after: time.after.bind(time), nowMs: time.nowMs.bind(time) };
  const [dial, accept] = [Link.dial.bind(Link), Link.accept.bind(Link)];
  const record = (end: keyof Wire, link: Link): Link => {
    links[end].push(link);
    return link;
  };
  vi.spyOn(Link, 'dial').mockImplementation((options, protocol) =>
    record('dialing', dial({ ...options, scheduler }, protocol)),
  );
  vi.spyOn(Link, 'accept').mockImplementation((options) => record('accepting', accept({ ...options, scheduler })));
});

afterEach(async () => {
  vi.restoreAllMocks();
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  await Promise.all([closeAll(), closeNodes()]);
});

const openLinks = (): Link[] => ENDS.flatMap((end) => links[end]).filter(({ isOpen }) => isOpen);

/** Stops all traffic, also that of later connections, without closing anything. */
function stall(): void {
  isStalled = true;
  for (const wire of wires) for (const end of ENDS) wire[end].unpipe().pause();
}

/** Returns a valid header that announces a payload of 1 GiB. */
function oversizedHeader(): Buffer {
  const header = Buffer.from(emptyFrame('messages'));
  header.writeUInt32LE(1024 * MIB, 4);
  header.writeUInt32LE(crc32(header.subarray(0, 12)), 12);
  return header;
}

describe.each(Object.entries(LINK_KINDS))('a %s link', (kind, listen) => {
  let dial: () => Send;

  beforeEach(async () => {
    const listening = await listen();
    const address = await proxy(listening.address, (wire) => {
      wires.push(wire);
      if (isStalled) stall();
    });
    dial = () => listening.dial(address);
  });

  async function establish(): Promise<Send> {
    const send = dial();
    await waitFor('the handshake completes', () => links.dialing.at(-1)?.isReady === true);
    return send;
  }

  test('bounds its backlog for a slow peer, by refusing requests or by closing', async () => {
    const send = await establish();
    stall();
    const bytes = new Uint8Array(60_000);
    let isRefused = false;
    const isAccepting = (): boolean => !isRefused && openLinks().length === 2;
    let sentBytes = 0;
    for (; isAccepting() && sentBytes < 256 * MIB; sentBytes += bytes.length) send(bytes, () => (isRefused = true));
    expect(isAccepting()).toBe(false);
    expect(sentBytes).toBeGreaterThan(16 * MIB);
  });

  test('is closed at both ends when it is half-open', async () => {
    await establish();
    stall();
    await time.advance(2_000);
    expect(openLinks()).toHaveLength(2);
    await time.advance(kind === 'control' ? 90_000 : 30_000);
    expect(openLinks()).toHaveLength(0);
  });

  test('is closed when its handshake gets no response', async () => {
    stall();
    dial();
    await waitFor('it connects', () => wires.length > 0);
    await time.advance(5_000);
    expect(links.dialing).toMatchObject([{ isOpen: false, wasEstablished: false }]);
  });

  describe.each(ENDS)('is closed by the %s end', (end) => {
    test.each([
      ['the header of an oversized frame', oversizedHeader()],
      ['a frame of another protocol', emptyFrame('greeting')],
    ])('on %s', async (_name, bytes) => {
      await establish();
      wires[0]?.[end].write(bytes);
      await waitFor('it closes', () => links[end][0]?.isOpen === false);
    });
  });

  test('leaves nothing open after a reconnect storm, and can be established again', async () => {
    for (let round = 0; round < 30; round++) {
      // Every other connection breaks during its handshake.
      if (round % 2 === 0) dial();
      else (await establish())(new Uint8Array(100), () => undefined);
      await waitFor('it connects', () => wires.length > round);
      for (const end of ENDS) wires[round]?.[end].destroy();
    }
    await waitFor('all links close', () => openLinks().length === 0);
    await establish();
  });
});
