/**
 * Defines the actor model, for authors and callers of actors.
 *
 * An actor is the sole owner of its state. Its public methods are its messages: they arrive in the order in which they
 * were sent, and each is handled in one synchronous step. A method may return a promise for a reply that takes longer;
 * later messages are handled meanwhile.
 *
 * Within the actor's own thread a message is a plain method call, and nothing in this directory is needed. A caller in
 * another thread holds an `ActorRef`, which has the same methods returning promises (thread-actor.ts).
 *
 * Messages, replies and events are plain data that structured clone can carry, and they belong to the receiver once
 * sent. Large buffers marked with `handOver` are transferred instead of copied.
 *
 *   class Counter {
 *     private total = 0;
 *     constructor(private context: ActorContext<CounterEvent>) {}
 *     add(amount: number): number {
 *       if (amount < 0) throw new DcacheError('INVALID_ARGUMENT', 'amount must not be negative'); // a reply
 *       this.total += amount;                                     // any other exception fails the actor
 *       this.context.emit({ type: 'changed', total: this.total }); // one-way, batched, sent before the reply
 *       return this.total;
 *     }
 *     dispose(): void {} // optional; may be async; called once, after the last message of a clean stop, never after a failure
 *   }
 *
 * A thrown DcacheError is a reply, unless its code means that the node itself is broken (INTERNAL, DATA_CORRUPT,
 * DISK_FULL). Those codes, any other exception, `context.fail`, and the death of the thread are failures of the actor.
 * Since state is replicated, the node then stops and recovers from its peers.
 */

type MessageNames<A> = Exclude<
  { [K in keyof A]: A[K] extends (...args: never[]) => unknown ? K : never }[keyof A],
  'dispose'
>;

/** The typed handle of an actor of type `A`. It has each of the actor's methods, returning a promise of the reply. */
export type ActorRef<A> = {
  readonly [K in MessageNames<A>]: A[K] extends (...args: infer Args) => infer Result
    ? (...args: Args) => Promise<Awaited<Result>>
    : never;
};

/** The context that an actor receives when it is created. */
export interface ActorContext<Event = never> {
  /**
   * Sends `event` one way to the actor's owner. Events arrive in order, in batches, and before the reply to the message
   * during which they were emitted. Ownership passes to the receiver.
   */
  emit(event: Event): void;
  /**
   * Marks the actor as failed, for errors outside a message handler (a timer, a socket). No further messages are
   * handled.
   */
  fail(error: unknown): void;
}

/** Creates the actor. The options are plain data. */
export type ActorFactory<A extends object, Options, Event = never> = (
  options: Options,
  context: ActorContext<Event>,
) => A | Promise<A>;
