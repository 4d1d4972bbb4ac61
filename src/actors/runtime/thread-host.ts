/**
 * Hosts an actor inside its thread, and defines the messages on the port to its owner (thread-actor.ts). A two-line
 * entry file calls it:
 *
 *   import { runActorThread } from './runtime/thread-host.js';
 *   runActorThread(createControlActor);
 *
 * Exceptions outside message handlers are not caught here. They terminate the thread, and the owner learns of them from
 * the worker.
 */
import { type Endpoint, expose, transfer } from 'comlink';
import nodeEndpoint from 'comlink/dist/esm/node-adapter.mjs';
import { EventEmitter } from 'node:events';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { workerData, type MessagePort } from 'node:worker_threads';
import { assert } from '../../base/assert.js';
import { DcacheError, EXIT_DATA, EXIT_INTERNAL } from '../../base/errors.js';
import { flushPolicy } from '../../base/scheduling/flush-policy.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { ActorFactory } from './actor.js';
import { transferListOf } from './hand-over.js';
import { encodeError, type WireError } from './wire-error.js';

/** The `workerData` of an actor's thread. */
export interface ThreadStart {
  readonly port: MessagePort;
  readonly options: unknown;
}

export type Reply =
  | { readonly type: 'answer'; readonly value: unknown }
  /** The actor threw a DcacheError to refuse the call. */
  | { readonly type: 'refusal'; readonly error: WireError };

/** The interface that the thread exposes through Comlink. */
export interface ThreadHost {
  /** Delivers a message. It never settles if the actor fails; the owner is notified by a post instead. */
  deliver(method: string, args: readonly unknown[]): Promise<Reply>;
  /** Disposes of the actor after the last message. Rejects with the error that the actor's `dispose` throws. */
  dispose(): Promise<Reply>;
}

/** A one-way message to the owner. It uses the same port as the replies, so that events stay ahead of them. */
export type ThreadPost =
  | { readonly post: 'ready' }
  /** `taken` is the number of one-way messages handled since the last post. */
  | { readonly post: 'events'; readonly events: readonly unknown[]; readonly taken: number }
  /** The actor has failed or could not be constructed. */
  | { readonly post: 'failed'; readonly error: WireError };

/** A one-way message to the actor. It uses the same port as calls, so that both stay in order. */
export type MailboxMessage = readonly [method: string, argument: unknown, isAwaited: boolean];

export function isThreadPost(message: unknown): message is ThreadPost {
  return typeof message === 'object' && message !== null && 'post' in message;
}

/**
 * Creates the actor in this thread and serves it to the owner. `Options` is what the owner passed to
 * `ThreadActor.start`.
 * @param disconnect Closes the listeners. It is called when the actor has failed, before the owner learns of that and
 *   terminates the thread, because Node aborts the whole process if a thread is terminated while an HTTP/2 request is
 *   arriving in it.
 */
export function runActorThread<A extends object, Options, Event = never>(
  factory: ActorFactory<A, Options, Event>,
  disconnect: () => void = () => undefined,
): void {
  const start = workerData as (ThreadStart & { readonly options: Options }) | null; // `ThreadActor` sets this.
  assert(start !== null && typeof start === 'object' && 'port' in start, 'an actor thread is started by its owner');
  const { port, options } = start;
  const post = (message: ThreadPost, buffers: readonly ArrayBuffer[] = []): void =>
    port.postMessage(message, [...buffers]);
  let hasFailed = false;
  let events: Event[] = [];
  let taken = 0;
  let isAwaited = false;

  const flush = (): void => {
    const batch = events;
    events = [];
    if ((batch.length === 0 && !isAwaited) || hasFailed) return;
    try {
      post({ post: 'events', events: batch, taken }, transferListOf(batch));
      taken = 0;
      isAwaited = false;
    } catch (error) {
      fail(error); // An event could not be cloned.
    }
  };
  const fail = (error: unknown): void => {
    if (hasFailed) return;
    flush();
    hasFailed = true;
    // The failure may stem from a request that is still being read, so it is reported in a later iteration.
    detach(nextIteration(), rethrow, () => {
      disconnect();
      post({ post: 'failed', error: encodeError(error) });
    });
  };
  const emit = (event: Event): void => {
    if (events.push(event) === 1) flushPolicy.add(flush);
  };

  const answer = async (actor: A, method: string, args: readonly unknown[]): Promise<Reply> => {
    let reply: Reply | undefined;
    try {
      // The call is one synchronous step, but may return a promise.
      const value = hasFailed ? undefined : await call(actor, method, args);
      reply = transfer({ type: 'answer', value }, transferListOf([value]));
    } catch (error) {
      if (error instanceof DcacheError && !isFatalNodeError(error))
        reply = { type: 'refusal', error: encodeError(error) };
      else fail(error);
    }
    flush();
    return reply === undefined || hasFailed ? NEVER : reply;
  };
  const serve = async (): Promise<void> => {
    const actor = await factory(options, { emit, fail });
    const host: ThreadHost = {
      deliver: (method, args) => answer(actor, method, args),
      dispose: () => answer(actor, 'dispose', []),
    };
    const take = (queued: MailboxMessage): void => {
      try {
        if (!hasFailed) call(actor, queued[0], [queued[1]]);
      } catch (error) {
        fail(error);
      }
      taken++;
      if (!queued[2]) return;
      isAwaited = true;
      flushPolicy.add(flush);
    };
    expose(
      host,
      sharedEndpoint(port, (message): message is MailboxMessage => Array.isArray(message), take),
    );
    flush();
    post({ post: 'ready' });
  };
  detach(serve(), fail);
}

/** Returns a Comlink endpoint for a port that also carries our own messages, which are hidden from Comlink. */
export function sharedEndpoint<Own>(
  port: MessagePort,
  isOwn: (message: unknown) => message is Own,
  take: (message: Own) => void,
): Endpoint {
  const others = Object.assign(new EventEmitter(), { postMessage: port.postMessage.bind(port) });
  port.on('message', (message: unknown) => {
    if (isOwn(message)) flushPolicy.read(take, message);
    else others.emit('message', message);
  });
  return nodeEndpoint(others);
}

const NEVER = new Promise<never>(() => undefined);

function call(actor: object, method: string, args: readonly unknown[]): unknown {
  const handler: unknown = Reflect.get(actor, method);
  if (handler === undefined && method === 'dispose') return undefined;
  assert(typeof handler === 'function', `the actor has a method ${method}`);
  return Reflect.apply(handler, actor, args);
}

/** Whether `error` says that the node itself is broken or its data folder unusable, rather than that a request is refused. */
function isFatalNodeError({ exitCode }: DcacheError): boolean {
  return exitCode === EXIT_INTERNAL || exitCode === EXIT_DATA;
}
