/**
 * Implements Pub/Sub for the client library over one link to any node, since channels are cluster-wide. If the link
 * breaks, the client connects to another node and notifies subscribers that they may have missed messages.
 */
import { AsyncResource } from 'node:async_hooks';
import { DcacheError } from '../base/errors.js';
import type { Message, Subject } from '../net/protocols/pubsub/channels.js';
import type { PeerLink } from '../net/protocols/pubsub/peer-link.js';
import type { Answer } from '../net/protocols/pubsub/pubsub-requests.js';
import type { Dialer } from '../net/security/dialer.js';
import { onAbort } from '../platform/system/abort-listeners.js';
import { pause } from '../platform/system/pause.js';
import { clearTimeout, nowMs, queueMicrotask, setTimeout } from '../platform/system/real-timers.js';
import { ChannelConnector } from './channel-connector.js';
import type { Connections } from './connections.js';
import { type CallOptions, checkTimeout, encodeKey, type Key } from './options.js';

/** The longest time for which a confirmed subscription waits for the addresses of the other nodes. */
const MAX_DISCOVERY_MS = 1_000;
const MAYBE_DELIVERED = 'some subscribers may have received the message';

export interface Listener {
  readonly subject: Subject;
  readonly name: Uint8Array;
  /** Receives a message. Its bytes are valid only during the call. */
  onMessage(message: Pick<Message, 'channel' | 'data'>): void;
  /** Called when a lost subscription is restored or refused, and before that if the outage outlasts the timeout. */
  onMissed(reason: DcacheError): void;
}

/**
 * Returns a listener whose functions run in the current asynchronous context, and not in that of the shared link.
 * @param take Handles a message, and may throw a DcacheError for one that it cannot decode.
 */
export function listenerOf(
  channel: Key | { readonly pattern: Key },
  onMissed: (reason: DcacheError) => void,
  take: (data: Uint8Array, channel: string) => void,
): Listener {
  const isPattern = typeof channel === 'object' && 'pattern' in channel;
  const context = new AsyncResource('dcache');
  const onMessage: Listener['onMessage'] = (message) => {
    try {
      take(Uint8Array.from(message.data), Buffer.from(message.channel).toString());
    } catch (error) {
      if (error instanceof DcacheError) return onMissed(error);
      // The application's error must not affect other listeners.
      queueMicrotask(() => {
        throw error;
      });
    }
  };
  return {
    subject: isPattern ? 'pattern' : 'channel',
    name: encodeKey(isPattern ? channel.pattern : channel),
    onMessage: (message) => context.runInAsyncScope(onMessage, undefined, message),
    onMissed: (reason) => context.runInAsyncScope(() => queueMicrotask(() => onMissed(reason))),
  };
}

/** A `publish` or `subscribe` in progress. */
interface Call {
  readonly timeoutMs: number;
  /** A subscription may be sent again on the next link, but a message may not. */
  readonly isRepeatable: boolean;
  isSent: boolean;
  readonly send: (link: PeerLink) => Promise<Answer | undefined>;
  /** Only the first outcome counts. */
  readonly settle: (outcome: Answer | DcacheError) => void;
}

export class ClientChannels {
  private readonly connections: Connections;
  private readonly connector: ChannelConnector;
  private readonly timeoutMs: number;
  /** The listeners by request number on the current link. */
  private readonly listening = new Map<number, Listener>();
  /** The confirmed listeners, which subscribe again on each new link. */
  private readonly listeners = new Set<Listener>();
  /** In call order. */
  private readonly calls = new Set<Call>();
  /** Set from the loss of a link until a subscription is restored. */
  private outageTimer: NodeJS.Timeout | undefined;
  /** Why a node has refused the client since it last had a link. */
  private refusal: DcacheError | undefined;
  private isClosed = false;

  constructor(connections: Connections, dialer: Dialer, timeoutMs: number) {
    this.connections = connections;
    this.timeoutMs = timeoutMs;
    this.connector = new ChannelConnector({
      connections,
      dialer,
      handshakeMs: () => [...this.calls].reduce((ms, call) => Math.max(ms, call.timeoutMs), timeoutMs),
      onConnected: (link) => this.onConnected(link),
      onMessage: (number, message) => this.listening.get(number)?.onMessage(message),
      onLost: () => this.onLost(),
      onRefused: (error) => {
        this.refusal = error;
        for (const call of this.calls) call.settle(error);
      },
    });
  }

  /**
   * Publishes a message and resolves with the number of subscribers that received it, across all nodes. The bytes are
   * handed over.
   */
  async publish(channel: Uint8Array, data: Uint8Array, options: CallOptions = {}): Promise<number> {
    const send: Call['send'] = (link) => link.ask({ type: 'publish', isSharded: false, channel, data });
    return (await this.ask({ send, isRepeatable: false }, options)).numbers[0] ?? 0;
  }

  /** Resolves with an unsubscribe function once the subscription receives messages published at any node. */
  async listen(listener: Listener, options: CallOptions = {}): Promise<() => Promise<void>> {
    const endMs = nowMs() + (options.timeoutMs ?? this.timeoutMs);
    const send: Call['send'] = (link) => this.subscribeOn(link, listener);
    try {
      await this.ask({ send, isRepeatable: true }, options, () => this.listeners.add(listener));
    } catch (error) {
      void this.unsubscribe(listener);
      throw error;
    }
    const { discovery } = this.connector;
    if (discovery !== undefined) await pause(Math.max(0, Math.min(MAX_DISCOVERY_MS, endMs - nowMs())), discovery);
    return () => this.unsubscribe(listener);
  }

  close(): void {
    this.isClosed = true;
    this.listeners.clear();
    for (const call of this.calls) interrupt(call, 'the client was closed', closedError());
    this.stopIfIdle();
  }

  private subscribeOn(link: PeerLink, listener: Listener): Promise<Answer | undefined> {
    const answer = link.ask({ type: 'listen', subject: listener.subject, name: listener.name });
    this.listening.set(link.lastNumber, listener);
    return answer;
  }

  private async unsubscribe(listener: Listener): Promise<void> {
    this.listeners.delete(listener);
    for (const [number, one] of this.listening) {
      if (one !== listener) continue;
      this.listening.delete(number);
      await this.connector.link?.ask({ type: 'unlisten', number });
    }
    this.stopIfIdle();
  }

  /** Sends a request as soon as there is a link. */
  private ask(work: Pick<Call, 'send' | 'isRepeatable'>, options: CallOptions, onDone?: () => void): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const { signal } = options;
      const timeoutMs = checkTimeout(options.timeoutMs ?? this.timeoutMs);
      if (this.isClosed) throw closedError();
      if (signal?.aborted === true) throw cancelledError();
      const settle: Call['settle'] = (outcome) => {
        if (!this.calls.delete(call)) return;
        clearTimeout(timer);
        removeAbortListener?.();
        if (outcome instanceof DcacheError) reject(outcome);
        else {
          onDone?.();
          resolve(outcome);
        }
        if (this.connector.link === undefined) this.stopIfIdle();
      };
      const call: Call = { ...work, timeoutMs, isSent: false, settle };
      const timer = setTimeout(() => settle(this.timeoutOf(call)), timeoutMs);
      const removeAbortListener = signal && onAbort(signal, () => interrupt(call, 'aborted', cancelledError()));
      this.calls.add(call);
      const { link } = this.connector;
      if (link === undefined) this.connector.start();
      else void sendOn(link, call);
    });
  }

  private onConnected(link: PeerLink): void {
    this.refusal = undefined;
    for (const listener of this.listeners) void this.resubscribe(link, listener);
    for (const call of this.calls) void sendOn(link, call);
  }

  private async resubscribe(link: PeerLink, listener: Listener): Promise<void> {
    const answer = await this.subscribeOn(link, listener);
    if (answer === undefined) return;
    this.endOutage();
    if (this.listeners.has(listener))
      listener.onMissed(answer.failure ?? new DcacheError('UNREACHABLE', 'the connection was lost temporarily'));
  }

  private onLost(): void {
    this.listening.clear();
    for (const call of this.calls) {
      if (call.isRepeatable) call.isSent = false;
      else if (call.isSent) call.settle(unknownError('the connection broke'));
    }
    if (this.listeners.size === 0) return this.stopIfIdle();
    this.outageTimer ??= setTimeout(() => {
      for (const listener of this.listeners) listener.onMissed(this.refusal ?? this.unreachable(this.timeoutMs));
    }, this.timeoutMs);
  }

  private endOutage(): void {
    clearTimeout(this.outageTimer);
    this.outageTimer = undefined;
  }

  private stopIfIdle(): void {
    if (this.listeners.size > 0) return;
    this.endOutage();
    if (this.calls.size > 0) return;
    this.listening.clear();
    this.connector.stop();
  }

  private timeoutOf({ isSent, isRepeatable, timeoutMs }: Call): DcacheError {
    if (!isSent || isRepeatable) return this.unreachable(timeoutMs);
    return new DcacheError('DEADLINE_EXCEEDED', `no reply within ${timeoutMs} ms; ${MAYBE_DELIVERED}`);
  }

  private unreachable(timeoutMs: number): DcacheError {
    const { addresses } = this.connections;
    return new DcacheError('UNREACHABLE', `no node responded within ${timeoutMs} ms: ${addresses.join(', ')}`);
  }
}

async function sendOn(link: PeerLink, call: Call): Promise<void> {
  call.isSent = true;
  const answer = await call.send(link);
  if (answer !== undefined) call.settle(answer.failure ?? answer);
}

/** @param notDone The error for a call that has had no lasting effect. */
function interrupt(call: Call, reason: string, notDone: DcacheError): void {
  call.settle(call.isSent && !call.isRepeatable ? unknownError(reason) : notDone);
}

function unknownError(reason: string): DcacheError {
  return new DcacheError('OUTCOME_UNKNOWN', `${reason} before the reply; ${MAYBE_DELIVERED}`);
}

function closedError(): DcacheError {
  return new DcacheError('SHUTTING_DOWN', 'the client is closed; create a new one');
}

function cancelledError(): DcacheError {
  return new DcacheError('CANCELLED', 'aborted before anything was changed');
}
