/**
 * Simulates one TCP connection, from the connecting process to the accepting one. Frames go in one direction, and the
 * handshake reply in the other. While the network is blocked they wait, as with retransmission, until the connection is
 * abandoned.
 */
import type { GroupMember } from '../../../src/core/cluster/map/cluster-map.js';
import type { DataMessage } from '../../../src/core/replication/messages.js';
import { refuseHandshake, type Handshake } from '../../../src/net/link/handshake.js';
import type { SimDataLinks } from './data-links.js';
import type { DataNet } from './data-net.js';

/** The interval of retransmissions and liveness checks. */
const RETRY_MS = 15;
const KEEPALIVE_MS = 100;
/** A process that has not run for this long is considered dead. */
const IDLE_TIMEOUT_MS = 3_000;
/** The timeout from connecting until the reply to the handshake. */
const HANDSHAKE_MS = 2_000;

/** The events of the connecting end, which run on its thread. */
export interface ConnectionEvents {
  onEstablished(remote: GroupMember): void;
  /** Called once, even if the connection never opened. */
  onBroken(): void;
}

export interface ConnectionDeps {
  readonly net: DataNet;
  readonly from: SimDataLinks;
  readonly to: { readonly address: string; readonly host: string };
  readonly greeting: Handshake;
  readonly events: ConnectionEvents;
}

export class DataConnection {
  private readonly net: DataNet;
  private readonly from: SimDataLinks;
  private readonly toAddress: string;
  private readonly toHost: string;
  private readonly greeting: Handshake;
  private readonly events: ConnectionEvents;
  private readonly breakMs: number;
  private to: SimDataLinks | undefined;
  private identified = false;
  private established = false;
  private broken = false;
  /** The frames that were sent and not yet received. */
  private unreadBytes = 0;
  private readonly inFlight: (() => void)[] = [];
  private lastArrivalMs = 0;
  private pumpScheduled = false;
  /** The number of frames that only the network holds back. */
  private due = 0;
  private blockedSinceMs: number | undefined;
  private silentSinceMs: number | undefined;
  private readonly cleanups: (() => void)[] = [];

  constructor({ net, from, to, greeting, events }: ConnectionDeps) {
    this.net = net;
    this.from = from;
    this.toAddress = to.address;
    this.toHost = to.host;
    this.greeting = greeting;
    this.events = events;
    const { minBreakMs, maxBreakMs } = net.parameters;
    this.breakMs = net.prng.between(minBreakMs, maxBreakMs);
    this.cleanups.push(from.thread.onExit(() => this.onSenderExited()));
    this.push(() => this.onArrived());
    net.time.after(HANDSHAKE_MS, () => {
      if (!this.established) this.break();
    });
    this.pulse();
  }

  /** Bytes that the sender's socket has not taken. */
  get unsentBytes(): number {
    return Math.max(0, this.unreadBytes - this.net.parameters.socketBytes);
  }

  /** @param messages The messages that `frame` encodes. */
  send(frame: Uint8Array, messages: readonly DataMessage[]): void {
    if (this.broken) return;
    this.unreadBytes += frame.length;
    this.push(() => {
      const { to } = this;
      to?.thread.post(() => {
        this.unreadBytes -= frame.length;
        to.onFrame(this, this.from.self, frame, messages);
      });
    });
  }

  /** Breaks the connection, from either end or by a reset. Undelivered frames are lost. */
  break(): void {
    if (this.broken) return;
    this.broken = true;
    this.inFlight.length = 0;
    for (const cleanups of this.cleanups) cleanups();
    this.notifyReceiver();
    this.net.time.after(this.net.detectionMs(), () => this.from.thread.post(() => this.events.onBroken()));
  }

  /** Called by the process at one end. */
  close(): void {
    this.break();
  }

  private onArrived(): void {
    const to = this.net.listener(this.toAddress);
    if (to === undefined) return this.break();
    this.to = to;
    this.cleanups.push(to.thread.onExit(() => this.break()));
    to.thread.post(() => {
      if (refuseHandshake(to.linkSelf, this.greeting) !== undefined) return this.break();
      this.net.onHandshakeDone(to, this.from);
      this.identified = true;
      to.onHandshake(this, this.from.self);
      this.answerHandshake(to);
    });
  }

  private answerHandshake(to: SimDataLinks): void {
    if (this.broken) return;
    if (!this.net.passes(this.toHost, this.from.host)) {
      this.net.time.after(RETRY_MS, () => this.answerHandshake(to));
      return;
    }
    this.net.time.after(this.net.delayMs(), () => {
      if (this.broken) return;
      this.established = true;
      this.from.thread.post(() => this.events.onEstablished(to.self));
    });
  }

  /** The kernel keeps sending the data of a killed process, but a failed machine does not. */
  private onSenderExited(): void {
    if (this.broken) return;
    if (this.net.prng.chance(1, 2)) this.break();
    else this.push(() => this.break());
  }

  private notifyReceiver(): void {
    const { to } = this;
    if (to === undefined || !to.thread.alive) return;
    this.net.time.after(this.net.detectionMs(), () =>
      to.thread.post(() => {
        if (this.identified) to.onIncomingClosed(this, this.from.self);
      }),
    );
  }

  private push(arrive: () => void): void {
    const { net, from } = this;
    this.inFlight.push(arrive);
    this.lastArrivalMs = Math.max(
      this.lastArrivalMs,
      from.thread.effectMs + net.delayMs() + net.degradedMs(from.host, this.toHost),
    );
    net.time.at(this.lastArrivalMs, () => this.pump(1));
  }

  /** Marks `count` frames as having been in flight long enough. */
  private pump(count: number): void {
    if (this.broken) return;
    if (this.pumpScheduled || !this.net.passes(this.from.host, this.toHost)) {
      this.due += count;
      this.pumpLater();
      return;
    }
    for (let i = 0; i < count; i++) this.inFlight.shift()?.();
  }

  private pumpLater(): void {
    if (this.pumpScheduled) return;
    this.pumpScheduled = true;
    this.net.time.after(RETRY_MS, () => {
      this.pumpScheduled = false;
      const { due } = this;
      this.due = 0;
      this.pump(due);
    });
  }

  /** Checks at both ends whether packets get through, and whether the peer runs. */
  private pulse(): void {
    const { net, from, toHost } = this;
    net.time.after(KEEPALIVE_MS, () => {
      if (this.broken) return;
      const { nowMs } = net.time;
      const passes = net.passes(from.host, toHost) && net.passes(toHost, from.host);
      this.blockedSinceMs = passes ? undefined : (this.blockedSinceMs ?? nowMs);
      const runs = !from.thread.paused && this.to?.thread.paused !== true;
      this.silentSinceMs = runs ? undefined : (this.silentSinceMs ?? nowMs);
      const isCut = this.blockedSinceMs !== undefined && nowMs - this.blockedSinceMs >= this.breakMs;
      const isSilent = this.silentSinceMs !== undefined && nowMs - this.silentSinceMs >= IDLE_TIMEOUT_MS;
      if (isCut || isSilent) this.break();
      else this.pulse();
    });
  }
}
