/**
 * The owner's side of an actor in a thread of its own: admits messages, remembers who waits for an answer, and says so when the actor
 * has failed. Calls go through Comlink, which never settles those whose thread is gone. So this keeps a list of them, and every way in
 * which a thread can end comes to `onEnded`. What was not answered by then is rejected with OUTCOME_UNKNOWN: nobody can tell which of
 * the messages the thread had handled.
 */
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import { type Remote, transfer, wrap } from 'comlink';
import { assert, assertNever } from '../../base/assert.js';
import { asDcacheError, DcacheError, isErrorCode, reasonOf } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { ActorRef } from './actor.js';
import { handedOver } from './hand-over.js';
import {
  isThreadPost,
  type Reply,
  sharedEndpoint,
  type ThreadHost,
  type ThreadPost,
  type ThreadStart,
  type Told,
} from './thread-host.js';
import { decodeError } from './wire-error.js';

export interface ThreadActorDeps<Options, Event> {
  /** For the thread's name, messages and logs. */
  readonly name: string;
  /** Compiled module that calls `runActorThread` with the factory. */
  readonly entry: URL;
  /** Plain data (SharedArrayBuffers stay shared); handed to the factory. */
  readonly options: Options;
  /** Bytes that a message holds while it waits; 0 if left out. */
  readonly weigh?: (method: string, args: readonly unknown[]) => number;
  /** Bounds on accepted and not yet answered messages; those of LIMITS if left out. */
  readonly maxMessages?: number;
  readonly maxBytes?: number;
  /** How long a stop waits for messages under way before it gives them up, in ms. */
  readonly drainMs: number;
  /** How long its thread may take to end then. */
  readonly endMs: number;
  readonly onEvents?: (events: readonly Event[]) => void;
  /** The actor has failed, or its thread has died. Called once, and not while it is being stopped. */
  readonly onFailure: (error: DcacheError) => void;
  /**
   * The thread was to end, and has not within `endMs`: it is in the middle of something that cannot be interrupted, and may be for ever, like
   * lmdb within a transaction. The process would wait for it.
   */
  readonly onStuck: () => void;
}

interface Call {
  readonly method: string;
  readonly weight: number;
  readonly reject: (error: Error) => void;
}

/**
 * What an actor's thread makes and forgets lives for a turn or two, so that little of it is left whenever the thread collects: more room,
 * which would be V8's 48 MiB, would only stay resident. Three semi-spaces make a young generation.
 */
const YOUNG_GENERATION_MIB = 3;

/** Of what is told: so little may stay in the mailbox's books, though it has been taken. */
const PATIENT_MESSAGES = 8;
const PATIENT_BYTES = 64 * 1024;

export class ThreadActor<A, Event = never> {
  readonly ref: ActorRef<A> = refTo<A>((method, args) => this.call(method, args));
  private readonly deps: ThreadActorDeps<unknown, Event>;
  private readonly mailbox: Mailbox;
  private readonly worker: Worker;
  private readonly port: MessagePort;
  private readonly host: Remote<ThreadHost>;
  /** Sent and not answered. */
  private readonly pending = new Set<Call>();
  /** Told and not known to be taken, oldest first. */
  private readonly told: { readonly weight: number; readonly onTaken: (() => void) | undefined }[] = [];
  private state: 'starting' | 'running' | 'stopping' | 'stopped' | 'failed' = 'starting';
  /** Settle the wait of `start`, and later that of `stop`. */
  private onReady: () => void = () => undefined;
  private onEndedEarly: (error: Error) => void = () => undefined;
  private stopped: Promise<void> | undefined;
  /** The end of the thread, once it has been asked for. */
  private ended: Promise<unknown> = Promise.resolve();

  private constructor(deps: ThreadActorDeps<unknown, Event>) {
    const { name, entry, options, maxMessages, maxBytes } = deps;
    const { port1: ours, port2: theirs } = new MessageChannel();
    const workerData: ThreadStart = { port: theirs, options };
    const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB };
    this.deps = deps;
    this.mailbox = new Mailbox(name, maxMessages ?? LIMITS.maxMailboxMessages, maxBytes ?? LIMITS.maxMailboxBytes);
    this.port = ours;
    this.worker = new Worker(entry, { workerData, transferList: [theirs], name, resourceLimits });
    this.worker.once('error', (error) => this.afterLastMessages(asThrown(error)));
    this.worker.once('exit', (code) => {
      this.afterLastMessages(new DcacheError('INTERNAL', `the thread of ${name} exited with code ${code}`));
    });
    ours.on('messageerror', (error: Error) => this.onEnded(error));
    this.host = wrap<ThreadHost>(sharedEndpoint(ours, isThreadPost, (message) => this.onPost(message)));
  }

  /**
   * Resolves when the actor has been made in its thread, rejects with the factory's error, code included, when it cannot be.
   */
  static async start<A, Options, Event = never>(deps: ThreadActorDeps<Options, Event>): Promise<ThreadActor<A, Event>> {
    const actor = new ThreadActor<A, Event>(deps);
    try {
      await new Promise<void>((resolve, reject) => {
        actor.onReady = resolve;
        actor.onEndedEarly = reject;
      });
    } catch (error) {
      actor.end('failed');
      await actor.ended;
      throw error;
    }
    return actor;
  }

  /**
   * A message that has no answer, at a third of the cost of a call. What the actor throws at it is its failure, and so is a full mailbox. That it was taken
   * is learnt with the next events, or at once where many or large ones wait. Nothing happens once the actor does not run.
   */
  tell<Method extends keyof A & string>(
    method: Method,
    argument: A[Method] extends (argument: infer Argument) => void ? Argument : never,
    onTaken?: () => void,
  ): void {
    if (this.state !== 'running') return;
    try {
      const args = [argument];
      const weight = this.mailbox.admit(this.deps.weigh?.(method, args) ?? 0);
      const isAwaited = this.told.push({ weight, onTaken }) >= PATIENT_MESSAGES || weight > PATIENT_BYTES;
      this.port.postMessage([method, argument, isAwaited] satisfies Told, handedOver(args));
    } catch (error) {
      this.onEnded(error);
    }
  }

  /** Accepted and not yet answered; what was told counts once word of it is awaited. */
  pendingMessages(): number {
    return this.mailbox.pendingMessages - (this.told.length < PATIENT_MESSAGES ? this.told.length : 0);
  }

  pendingBytes(): number {
    return this.mailbox.pendingBytes;
  }

  /**
   * Accepts nothing more (SHUTTING_DOWN), lets what was accepted finish, disposes of the actor, ends its thread. What is not
   * answered by then is rejected with OUTCOME_UNKNOWN. Idempotent. Rejects when `dispose` throws, after the thread has ended.
   */
  stop(): Promise<void> {
    this.stopped ??= this.disposeAndEnd();
    return this.stopped;
  }

  private call(method: string, args: readonly unknown[]): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const { name, weigh } = this.deps;
      if (this.state !== 'running') {
        throw new DcacheError('SHUTTING_DOWN', `${name} is ${this.state} and accepts no messages; try another node`);
      }
      const call = { method, weight: this.mailbox.admit(weigh?.(method, args) ?? 0), reject };
      this.pending.add(call);
      this.ask(method, () => this.host.deliver(method, transfer(args, handedOver(args)))).then(
        (value) => this.close(call) && resolve(value),
        (error: unknown) => this.close(call) && reject(asDcacheError(error)),
      );
    });
  }

  /** @returns false when the call has been rejected already. */
  private close(call: Call): boolean {
    if (!this.pending.delete(call)) return false;
    this.mailbox.release(call.weight);
    return true;
  }

  /** Rejects with what the actor refuses with. */
  private async ask(method: string, send: () => Promise<Reply>): Promise<unknown> {
    let reply: Reply;
    try {
      reply = await send();
    } catch (cause) {
      // All that Comlink itself rejects with: the host catches what the actor throws.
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
        for (const { weight, onTaken } of this.told.splice(0, message.taken)) {
          this.mailbox.release(weight);
          onTaken?.();
        }
        if (message.events.length === 0) return;
        return this.deps.onEvents?.(message.events as readonly Event[]); // emitted by the actor whose event type this is
      case 'failed':
        return this.onEnded(decodeError(message.error));
      default:
        assertNever(message);
    }
  }

  /** What the thread sent before it ended counts, though the news of its end is faster than its port. */
  private afterLastMessages(error: unknown): void {
    if (this.state === 'stopped' || this.state === 'failed') return;
    const { port } = this;
    for (let last = receiveMessageOnPort(port); last !== undefined; last = receiveMessageOnPort(port)) {
      port.emit('message', last.message);
    }
    setImmediate(() => this.onEnded(error)); // Comlink's promises are settled by then
  }

  /** The actor has failed, or its thread is gone. */
  private onEnded(cause: unknown): void {
    const { state, deps } = this;
    if (state === 'starting' || state === 'stopping') {
      this.onEndedEarly(cause instanceof Error ? cause : new DcacheError('INTERNAL', String(cause)));
    }
    if (state !== 'running') return;
    this.end('failed', cause);
    deps.onFailure(this.describe(cause, 'failed, so the node stops'));
  }

  private async disposeAndEnd(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const { drainMs } = this.deps;
    try {
      if (this.state === 'failed') return;
      this.state = 'stopping';
      await new Promise<unknown>((resolve, reject) => {
        this.onEndedEarly = reject;
        timer = setTimeout(() => reject(new DcacheError('INTERNAL', `it did not stop within ${drainMs} ms`)), drainMs);
        this.ask('dispose', () => this.host.dispose()).then(resolve, reject);
      });
    } catch (error) {
      throw this.describe(error, 'did not stop cleanly');
    } finally {
      clearTimeout(timer);
      this.end('stopped');
      await this.ended;
    }
  }

  private end(state: 'stopped' | 'failed', cause?: unknown): void {
    this.state = state;
    for (const call of [...this.pending]) {
      this.close(call);
      const why = `${this.deps.name} ${state} before it answered ${call.method}`;
      call.reject(new DcacheError('OUTCOME_UNKNOWN', why, { cause }));
    }
    this.port.close();
    const timer = setTimeout(() => this.deps.onStuck(), this.deps.endMs);
    this.ended = this.worker.terminate().finally(() => clearTimeout(timer));
  }

  private describe(cause: unknown, what: string): DcacheError {
    const known = asDcacheError(cause);
    return new DcacheError(known.code, `${this.deps.name} ${what}: ${known.message}`, { cause });
  }
}

/** Any string names a message. `then` is left out so that a ref can be the result of an async function. */
function refTo<A>(call: (method: string, args: readonly unknown[]) => Promise<unknown>): ActorRef<A> {
  const target: object = {};
  return new Proxy(target, {
    get: (_target, name) => {
      if (typeof name !== 'string' || name === 'then') return undefined;
      return (...args: readonly unknown[]) => call(name, args);
    },
  }) as ActorRef<A>; // the one place where names meet types: the compiler checks every use of the ref instead
}

/** An exception that nobody caught in the thread. Node carries its properties over, but not its class. */
function asThrown(error: unknown): unknown {
  if (!(error instanceof Error) || !('code' in error) || error.name !== 'DcacheError') return error;
  const { code, message } = error;
  return typeof code === 'string' && isErrorCode(code) ? new DcacheError(code, message, { cause: error }) : error;
}

/** Counted for each message beside its payload: its objects, promise and queue entry. */
const MESSAGE_OVERHEAD_BYTES = 128;

/**
 * Admission to an actor: how many messages, of how many bytes, are accepted and not yet answered. A message is either
 * refused at once or certain of an answer. The queue itself is that of the port to the actor's thread.
 */
export class Mailbox {
  private readonly actor: string;
  private readonly maxMessages: number;
  private readonly maxBytes: number;
  /** 0 <= messages <= maxMessages. */
  private messages = 0;
  /** Sum of the weights of those messages; 0 <= bytes <= maxBytes. */
  private bytes = 0;

  constructor(actor: string, maxMessages: number, maxBytes: number) {
    this.actor = actor;
    this.maxMessages = maxMessages;
    this.maxBytes = maxBytes;
    assert(Number.isInteger(maxMessages) && maxMessages > 0, 'a mailbox holds at least one message');
    assert(maxBytes > MESSAGE_OVERHEAD_BYTES, 'a mailbox holds at least one message');
  }

  /**
   * Takes a message in and returns the weight to give back to `release`.
   * @throws DcacheError OVERLOADED when it does not fit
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

  private full(why: string): DcacheError {
    return new DcacheError(
      'OVERLOADED',
      `mailbox of ${this.actor} is full: ${why}; send less at a time, or retry later`,
    );
  }
}
