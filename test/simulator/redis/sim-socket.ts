/**
 * Simulates a TCP connection between two threads, as a pair of streams that stand in for Node's sockets. Bytes arrive in
 * order, in pieces of any size. They wait while the network is cut or stalled, and a long wait resets the connection.
 */
import type { OnReadOpts, Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { Fifo } from '../../../src/base/fifo.js';
import type { Prng } from '../../../src/base/prng.js';
import type { CallEndpoint } from '../call.js';
import type { Network } from '../network.js';
import type { VirtualTime } from '../virtual-time.js';

const RETRANSMIT_MS = 50;
const RESET_AFTER_MS = 2_000;

export interface SocketDeps {
  readonly time: VirtualTime;
  readonly network: Network;
  readonly prng: Prng;
}

type Packet = Buffer | 'end' | 'reset';

class SimSocket extends Duplex {
  readonly remoteAddress = '127.0.0.1';
  readonly localAddress = '127.0.0.1';
  readonly remotePort = 1;
  readonly localPort = 1;
  bytesRead = 0;
  bytesWritten = 0;
  peer: SimSocket | undefined;
  private readonly deps: SocketDeps;
  private readonly own: CallEndpoint;
  private readonly onRead: OnReadOpts | undefined;
  private readonly unsent = new Fifo<Packet>();
  private readonly stopWatching: () => void;
  private isSending = false;

  constructor(deps: SocketDeps, own: CallEndpoint, allowHalfOpen: boolean, onRead?: OnReadOpts) {
    super({ allowHalfOpen });
    this.deps = deps;
    this.own = own;
    this.onRead = onRead;
    this.stopWatching = own.thread.onExit(() => this.send('reset'));
    if (onRead !== undefined) this.on('data', (bytes: Buffer) => this.lend(bytes));
  }

  setNoDelay(): this {
    return this;
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, onWritten: () => void): void {
    const bytes = Buffer.from(chunk);
    const { prng } = this.deps;
    const cut = prng.chance(1, 8) ? prng.below(bytes.length + 1) : 0;
    this.bytesWritten += bytes.length;
    this.own.thread.post(() => {
      for (const part of [bytes.subarray(0, cut), bytes.subarray(cut)]) if (part.length > 0) this.send(part);
    });
    onWritten();
  }

  override _final(onEnded: () => void): void {
    this.own.thread.post(() => this.send('end'));
    onEnded();
  }

  override _destroy(error: Error | null, onDestroyed: (error: Error | null) => void): void {
    this.own.thread.post(() => {
      this.stopWatching();
      this.send('reset');
    });
    onDestroyed(error);
  }

  resetAndDestroy(): this {
    return this.destroy();
  }

  /** Fails the connection as the kernel does. */
  reset(code: string): void {
    this.own.thread.post(() => this.destroy(new Error(code)));
  }

  private send(packet: Packet): void {
    this.unsent.push(packet);
    if (!this.isSending) this.transmit(this.deps.time.nowMs);
  }

  /** One flight is under way at a time, and carries all that was written before it. */
  private transmit(sinceMs: number, delayMs = this.deps.network.delayMs()): void {
    const { time, network } = this.deps;
    const { peer, own, unsent } = this;
    if (peer === undefined) return;
    const count = typeof unsent.first === 'object' && this.deps.prng.chance(1, 4) ? 1 : unsent.length;
    this.isSending = true;
    time.at(own.thread.effectMs + delayMs + network.degradedMs(own.host, peer.own.host), () => {
      if (!network.passes(own.host, peer.own.host)) {
        if (time.nowMs - sinceMs < RESET_AFTER_MS) return this.transmit(sinceMs, RETRANSMIT_MS);
        return [this, peer].forEach((each) => each.reset('ETIMEDOUT'));
      }
      const packets = Array.from({ length: count }, () => unsent.shift() ?? 'reset');
      peer.own.thread.post(() => peer.receive(packets));
      this.isSending = false;
      if (unsent.length > 0) this.transmit(time.nowMs);
    });
  }

  private receive(packets: readonly Packet[]): void {
    if (this.destroyed) return;
    const bytes = Buffer.concat(packets.filter((packet) => typeof packet === 'object'));
    this.bytesRead += bytes.length;
    if (bytes.length > 0) this.push(bytes);
    if (packets.includes('end')) this.push(null);
    if (packets.includes('reset')) this.own.thread.nextIteration(() => this.reset('ECONNRESET'));
  }

  /** Delivers bytes as the option `onread` does. */
  private lend(bytes: Buffer): void {
    const buffer = this.onRead?.buffer;
    for (let at = 0; at < bytes.length && buffer !== undefined && !this.destroyed;) {
      const memory = typeof buffer === 'function' ? buffer() : buffer;
      const count = bytes.copy(memory, 0, at);
      at += count;
      this.onRead?.callback(count, memory);
    }
  }
}

/** Only the members that dcache uses exist. */
function asSocket(socket: SimSocket): Socket {
  return socket as unknown as Socket;
}

export interface SocketListener extends CallEndpoint {
  accept(socket: Socket): void;
}

/** Returns the dialing end. Without a listener, the connection is refused. */
export function connect(
  deps: SocketDeps,
  from: CallEndpoint,
  to: SocketListener | undefined,
  onRead?: OnReadOpts,
): Socket {
  const socket = new SimSocket(deps, from, false, onRead);
  if (to?.thread.alive !== true) {
    deps.time.after(deps.network.detectionMs(), () => socket.reset('ECONNREFUSED'));
    return asSocket(socket);
  }
  const accepted = new SimSocket(deps, to, true);
  [socket.peer, accepted.peer] = [accepted, socket];
  to.thread.post(() => to.accept(asSocket(accepted)));
  return asSocket(socket);
}
