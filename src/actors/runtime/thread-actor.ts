/**
 * The owner's side of an actor that runs in its own thread. It admits messages, tracks the callers that await a reply,
 * and reports the actor's failure. Calls go through Comlink, which never settles a call whose thread is gone. This
 * class therefore keeps a list of calls, and every way in which a thread can exit leads to `onEnded`. Calls still
 * unanswered then are rejected with OUTCOME_UNKNOWN, because it is unknown which messages the thread had handled.
 */
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import { type Remote, transfer, wrap } from 'comlink';
import { assert, assertNever } from '../../base/assert.js';
import { asDcacheError, DcacheError, isErrorCode, reasonOf } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { workerFlags } from '../../base/worker-flags.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { ActorRef } from './actor.js';
import { transferListOf } from './hand-over.js';
import {
  isThreadPost,
  type Reply,
  sharedEndpoint,
  type ThreadHost,
  type ThreadPost,
  type ThreadStart,
  type MailboxMessage,
} from './thread-host.js';
import { decodeError } from './wire-error.js';

export interface ThreadActorDeps<Options, Event> {
  /** The name used for the thread, in error messages and in logs. */
  readonly name: string;
  /** The compiled module that calls `runActorThread` with the factory. */
  readonly entry: URL;
  /** Plain data passed to the factory. SharedArrayBuffers stay shared. */
  readonly options: Options;
  /** Returns the bytes that a queued message occupies. Defaults to 0. */
  readonly sizeOf?: (method: string, args: readonly unknown[]) => number;
  /** The limits on accepted but unanswered messages. They default to the values in LIMITS. */
  readonly maxMessages?: number;
  readonly maxBytes?: number;
  /** How long the actor may take to be created. The default allows for opening a large log on a slow disk. */
  readonly startMs?: number;
  /** How long a stop waits for messages in flight before abandoning them, in ms. */
  readonly drainMs: number;
  /** How long the thread may then take to exit. */
  readonly endMs: number;
  readonly onEvents?: (events: readonly Event[]) => void;
  /**
   * Called when the actor has failed or its thread has died. It is called once, and not while the actor is being
   * stopped.
   */
  readonly onFailure: (error: DcacheError) => void;
  /**
   * Called when the thread has not exited within `endMs`. It is in an uninterruptible operation that may never finish,
   * such as an lmdb transaction, and the process would wait for it.
   */
  readonly onStuck: () => void;
}

interface Call {
  readonly method: string;
  readonly weight: number;
  readonly reject: (error: Error) => void;
}

/**
 * The young generation size of an actor's thread. Its garbage lives for an event-loop iteration or two, so little
 * survives a collection, and V8's default of 48 MiB would only stay resident. A young generation consists of three
 * semi-spaces.
 */
const YOUNG_GENERATION_MIB = 3;
const START_MS = 300_000;

/** This many one-way messages, and this many bytes, may remain charged to the mailbox after they have been handled. */
const DEFERRABLE_MESSAGES = 8;
const DEFERRABLE_BYTES = 64 * 1024;

export class ThreadActor<A, Event = never> {
  readonly ref: ActorRef<A> = refTo<A>((method, args) => this.call(method, args));
  private readonly deps: ThreadActorDeps<unknown, Event>;
  private readonly mailbox: Mailbox;
  private readonly worker: Worker;
  private readonly port: MessagePort;
  private readonly host: Remote<ThreadHost>;
  /** The calls that have been sent and not yet answered. */
  private readonly pending = new Set<Call>();
  /** The one-way messages not yet known to be handled, oldest first. */
  private readonly queued: { readonly weight: number; readonly onHandled: (() => void) | undefined }[] = [];
  private state: 'starting' | 'running' | 'stopping' | 'stopped' | 'failed' = 'starting';
  /** These callbacks settle the promise of `start`, and later that of `stop`. */
  private onReady: () => void = () => undefined;
  private onEarlyExit: (error: Error) => void = () => undefined;
  private stopped: Promise<void> | undefined;
  /** Settles when the thread has exited, once termination has been requested. */
  private exited: Promise<unknown> = Promise.resolve();

  private constructor(deps: ThreadActorDeps<unknown, Event>) {
    const { name, entry, options, maxMessages, maxBytes } = deps;
    const { port1: ours, port2: theirs } = new MessageChannel();
    const workerData: ThreadStart = { port: theirs, options };
    const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB };
    this.deps = deps;
    this.mailbox = new Mailbox(name, maxMessages ?? LIMITS.maxMailboxMessages, maxBytes ?? LIMITS.maxMailboxBytes);
    this.port = ours;
    this.worker = new Worker(entry, {
      ...workerFlags(process.execArgv),
      workerData,
      transferList: [theirs],
      name,
      resourceLimits,
    });
    this.worker.once('error', (error) => this.afterLastMessages(asThrown(error)));
    this.worker.once('exit', (code) => {
      this.afterLastMessages(new DcacheError('INTERNAL', `the thread of ${name} exited with code ${code}`));
    });
    ours.on('messageerror', (error: Error) => this.onEnded(error));
    this.host = wrap<ThreadHost>(sharedEndpoint(ours, isThreadPost, (message) => this.onPost(message)));
  }

  /**
   * Resolves when the actor has been created in its thread. If creation fails, rejects with the factory's error,
   * including its code.
   */
  static async start<A, Options, Event = never>(deps: ThreadActorDeps<Options, Event>): Promise<ThreadActor<A, Event>> {
    const actor = new ThreadActor<A, Event>(deps);
    const { name, startMs = START_MS } = deps;
    let timer: NodeJS.Timeout | undefined;
    try {
      await new Promise<void>((resolve, reject) => {
        timer = setTimeout(
          () => reject(new DcacheError('INTERNAL', `the thread of ${name} did not start within ${startMs} ms`)),
          startMs,
        );
        actor.onReady = resolve;
        actor.onEarlyExit = reject;
      });
    } catch (error) {
      actor.end('failed');
      await actor.exited;
      throw error;
    } finally {
      clearTimeout(timer);
    }
    return actor;
  }

  /**
   * Sends a one-way message, at a third of the cost of a call. An exception from its handler fails the actor, and so
   * does a full mailbox. The acknowledgement arrives with the next events, or immediately if many or large messages are
   * waiting. Does nothing once the actor is not running.
   */
  tell<Method extends keyof A & string>(
    method: Method,
    argument: A[Method] extends (argument: infer Argument) => void ? Argument : never,
    onHandled?: () => void,
  ): void {
    if (this.state !== 'running') return;
    try {
      const args = [argument];
      const weight = this.mailbox.admit(this.deps.sizeOf?.(method, args) ?? 0);
      const isAwaited = this.queued.push({ weight, onHandled }) >= DEFERRABLE_MESSAGES || weight > DEFERRABLE_BYTES;
      this.port.postMessage([method, argument, isAwaited] satisfies MailboxMessage, transferListOf(args));
    } catch (error) {
      this.onEnded(error);
    }
  }

  /**
   * Returns the number of accepted but unanswered messages. One-way messages count only once their acknowledgement is
   * awaited.
   */
  pendingMessages(): number {
    return this.mailbox.pendingMessages - (this.queued.length < DEFERRABLE_MESSAGES ? this.queued.length : 0);
  }

  pendingBytes(): number {
    return this.mailbox.pendingBytes;
  }

  /**
   * Refuses new messages (SHUTTING_DOWN), lets accepted ones finish, disposes of the actor, and terminates its thread.
   * Calls still unanswered then are rejected with OUTCOME_UNKNOWN. Idempotent. If `dispose` throws, it rejects after
   * the thread has exited.
   */
  stop(): Promise<void> {
    this.stopped ??= this.disposeAndTerminate();
    return this.stopped;
  }

  private call(method: string, args: readonly unknown[]): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const { name, sizeOf } = this.deps;
      if (this.state !== 'running') {
        throw new DcacheError('SHUTTING_DOWN', `${name} is ${this.state} and accepts no messages; try another node`);
      }
      const call = { method, weight: this.mailbox.admit(sizeOf?.(method, args) ?? 0), reject };
      this.pending.add(call);
      detach(
        this.ask(method, () => this.host.deliver(method, transfer(args, transferListOf(args)))).then(
          (value) => this.close(call) && resolve(value),
          (error: unknown) => this.close(call) && reject(asDcacheError(error)),
        ),
        rethrow,
      );
    });
  }

  /** @returns false if the call has already been rejected. */
  private close(call: Call): boolean {
    if (!this.pending.delete(call)) return false;
    this.mailbox.release(call.weight);
    return true;
  }

  /** Rejects with the actor's error if the actor refuses the call. */
  private async ask(method: string, send: () => Promise<Reply>): Promise<unknown> {
    let reply: Reply;
    try {
      reply = await send();
    } catch (cause) {
      // This is an error of Comlink itself, because the host catches the actor's errors.
      const reason = reasonOf(cause);
      const what = `an argument or the result of ${method} cannot be sent to another thread: ${reason}; send plain data`;
      throw new DcacheError('INTERNAL', what, { cause });
    }
    if (reply.type === 'refusal') throw decodeError(reply.error);
    return reply.value;
  }

  private onPost(message: ThreadPost): void {
    switch (message.post) {
      case 'ready':
        if (this.state === 'starting') this.state = 'running';
        return this.onReady();
      case 'events':
        for (const { weight, onHandled } of this.queued.splice(0, message.taken)) {
          this.mailbox.release(weight);
          onHandled?.();
        }
        if (message.events.length === 0) return;
        return this.deps.onEvents?.(message.events as readonly Event[]); // The actor emits only events of this type.
      case 'failed':
        return this.onEnded(decodeError(message.error));
      default:
        assertNever(message);
    }
  }

  /** Drains the messages that the thread sent before it exited, because the exit event can overtake them. */
  private afterLastMessages(error: unknown): void {
    if (this.state === 'stopped' || this.state === 'failed') return;
    const { port } = this;
    for (let last = receiveMessageOnPort(port); last !== undefined; last = receiveMessageOnPort(port)) {
      port.emit('message', last.message);
    }
    setImmediate(() => this.onEnded(error)); // Comlink's promises have settled by then.
  }

  /** Called when the actor has failed or its thread has exited. */
  private onEnded(cause: unknown): void {
    const { state, deps } = this;
    if (state === 'starting' || state === 'stopping') {
      this.onEarlyExit(cause instanceof Error ? cause : new DcacheError('INTERNAL', String(cause)));
    }
    if (state !== 'running') return;
    this.end('failed', cause);
    deps.onFailure(this.describe(cause, 'failed, so the node stops'));
  }

  private async disposeAndTerminate(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const { drainMs } = this.deps;
    try {
      if (this.state === 'failed') return;
      this.state = 'stopping';
      await new Promise<unknown>((resolve, reject) => {
        this.onEarlyExit = reject;
        timer = setTimeout(() => reject(new DcacheError('INTERNAL', `it did not stop within ${drainMs} ms`)), drainMs);
        detach(this.ask('dispose', () => this.host.dispose()).then(resolve, reject), rethrow);
      });
    } catch (error) {
      throw this.describe(error, 'did not stop cleanly');
    } finally {
      clearTimeout(timer);
      this.end('stopped');
      await this.exited;
    }
  }

  private end(state: 'stopped' | 'failed', cause?: unknown): void {
    this.state = state;
    for (const call of [...this.pending]) {
      this.close(call);
      const reason = `${this.deps.name} ${state} before it answered ${call.method}`;
      call.reject(new DcacheError('OUTCOME_UNKNOWN', reason, { cause }));
    }
    this.port.close();
    const timer = setTimeout(() => this.deps.onStuck(), this.deps.endMs);
    this.exited = this.worker.terminate().finally(() => clearTimeout(timer));
  }

  private describe(cause: unknown, what: string): DcacheError {
    const known = asDcacheError(cause);
    return new DcacheError(known.code, `${this.deps.name} ${what}: ${known.message}`, { cause });
  }
}

/**
 * Creates a proxy on which any property name is a message. `then` is excluded, so that a ref can be the result of an
 * async function.
 */
function refTo<A>(call: (method: string, args: readonly unknown[]) => Promise<unknown>): ActorRef<A> {
  const target: object = {};
  return new Proxy(target, {
    get: (_target, name) => {
      if (typeof name !== 'string' || name === 'then') return undefined;
      return (...args: readonly unknown[]) => call(name, args);
    },
  }) as ActorRef<A>; // The proxy is untyped, and the compiler checks every use of the ref instead.
}

/**
 * Restores the class of an exception that was uncaught in the thread. Node carries over its properties, but not its
 * class.
 */
function asThrown(error: unknown): unknown {
  if (!(error instanceof Error) || !('code' in error) || error.name !== 'DcacheError') return error;
  const { code, message } = error;
  return typeof code === 'string' && isErrorCode(code) ? new DcacheError(code, message, { cause: error }) : error;
}

/** The bytes counted per message in addition to its payload, for its objects, promise and queue entry. */
const MESSAGE_OVERHEAD_BYTES = 128;

/**
 * Admission control for an actor, which bounds the number and bytes of accepted but unanswered messages. A message is
 * either refused immediately or guaranteed a reply. The queue itself is that of the port to the actor's thread.
 */
export class Mailbox {
  private readonly actor: string;
  private readonly maxMessages: number;
  private readonly maxBytes: number;
  /** Invariant: 0 <= messages <= maxMessages. */
  private messages = 0;
  /** The total weight of the admitted messages. Invariant: 0 <= bytes <= maxBytes. */
  private bytes = 0;

  constructor(actor: string, maxMessages: number, maxBytes: number) {
    this.actor = actor;
    this.maxMessages = maxMessages;
    this.maxBytes = maxBytes;
    assert(Number.isInteger(maxMessages) && maxMessages > 0, 'a mailbox holds at least one message');
    assert(maxBytes > MESSAGE_OVERHEAD_BYTES, 'a mailbox holds at least one message');
  }

  /**
   * Admits a message and returns the weight to pass to `release`.
   * @throws DcacheError OVERLOADED if it does not fit.
   */
  admit(payloadBytes: number): number {
    const weight = payloadBytes + MESSAGE_OVERHEAD_BYTES;
    if (this.messages >= this.maxMessages) {
      throw this.full(`${this.maxMessages} messages are pending, which is its limit`);
    }
    if (this.bytes + weight > this.maxBytes) {
      throw this.full(
        `${this.bytes} bytes are pending and ${weight} more would exceed its limit of ${this.maxBytes} bytes`,
      );
    }
    this.messages += 1;
    this.bytes += weight;
    return weight;
  }

  release(weight: number): void {
    this.messages -= 1;
    this.bytes -= weight;
    assert(this.messages >= 0 && this.bytes >= 0, 'a message leaves a mailbox once');
  }

  get pendingMessages(): number {
    return this.messages;
  }

  get pendingBytes(): number {
    return this.bytes;
  }

  private full(reason: string): DcacheError {
    return new DcacheError(
      'OVERLOADED',
      `mailbox of ${this.actor} is full: ${reason}; send less at a time, or retry later`,
    );
  }
}
