/** Delivers a client's events to the application. */
import { AsyncResource } from 'node:async_hooks';
import { DcacheError } from '../base/errors.js';
import { queueMicrotask } from '../platform/system/real-timers.js';
import { kindOf } from './codec.js';
import type { LossEvent } from './loss-watch.js';

export interface ConnectionEvent {
  /** The host:port of the node. */
  readonly address: string;
}

export interface ClusterChangeEvent {
  readonly clusterId: string;
  readonly previousClusterId: string;
}

/** The argument of each event's listeners. */
export interface ClientEvents {
  /** A node has answered a new connection. */
  readonly connect: ConnectionEvent;
  /** That connection has broken, or the client has closed it. */
  readonly disconnect: ConnectionEvent;
  /** A node is unreachable, `getOrSet` has continued without the cache, or a refresh has failed. The event needs no listener. */
  readonly error: DcacheError;
  /**
   * The cluster has lost data: a loss was declared after more nodes lost their data than the erasure code tolerates, or
   * all nodes restarted empty, or they rolled back to the state on their disks. Afterwards, keys that were never deleted
   * may be missing or have older values.
   */
  readonly loss: LossEvent;
  /** The endpoints lead only to a newly founded cluster, which the client now uses. It has none of the earlier data. */
  readonly clusterChange: ClusterChangeEvent;
}

export type EventListener<Name extends keyof ClientEvents> = (event: ClientEvents[Name]) => void;

/** Each listener has the asynchronous context in which it was added. */
type Listeners<Name extends keyof ClientEvents> = Map<EventListener<Name>, AsyncResource>;

export class Events {
  private readonly listeners: { readonly [Name in keyof ClientEvents]: Listeners<Name> } = {
    connect: new Map(),
    disconnect: new Map(),
    error: new Map(),
    loss: new Map(),
    clusterChange: new Map(),
  };

  on<Name extends keyof ClientEvents>(name: Name, listener: EventListener<Name>): void {
    const listeners = this.listenersOf(name);
    if (typeof listener !== 'function')
      throw new DcacheError('INVALID_ARGUMENT', `the listener is ${kindOf(listener)}; it must be a function`);
    if (!listeners.has(listener)) listeners.set(listener, new AsyncResource('dcache'));
  }

  off<Name extends keyof ClientEvents>(name: Name, listener: EventListener<Name>): void {
    this.listenersOf(name).delete(listener);
  }

  /** Each listener runs in its own microtask, so it may use the client, and what it throws affects nothing else. */
  emit<Name extends keyof ClientEvents>(name: Name, event: ClientEvents[Name]): void {
    for (const [listener, context] of this.listeners[name])
      context.runInAsyncScope(() => queueMicrotask(() => listener(event)));
  }

  private listenersOf<Name extends keyof ClientEvents>(name: Name): Listeners<Name> {
    if (Object.hasOwn(this.listeners, name)) return this.listeners[name];
    const names = Object.keys(this.listeners).join(', ');
    throw new DcacheError('INVALID_ARGUMENT', `there is no event "${name}"; the events are ${names}`);
  }
}
