/**
 * Serves one connection to the Redis port. It starts pipelined requests, runs them concurrently, and closes the
 * connection. `ConnectionInput` reads the requests, and `ConnectionOutput` writes their replies in the same order.
 *
 * Backpressure applies throughout. A client that sends faster than the node works is read more slowly, so requests that
 * have not started wait in its socket. While a client does not read its replies, its requests are buffered and not
 * started.
 */
import type { Socket } from 'node:net';
import { LIMITS } from '../../base/limits.js';
import { errorFields } from '../../base/log.js';
import { clientWork } from '../../base/scheduling/scheduler.js';
import { appended } from '../../base/short-lists.js';
import { detach } from '../../base/scheduling/detach.js';
import { sentBytes, readSocket } from '../../net/link/socket-reads.js';
import { UNCLAIMED_BYTES, retainedLimitError } from '../client/connection-memory.js';
import { type ClientConnection, type ClientParts, RedisClient, DISCONNECTED } from '../client/redis-client.js';
import type { ReplyTurns } from '../client/reply-turns.js';
import { type Command, CommandError } from '../definition/command.js';
import { asLoading, isClusterFailure } from '../definition/error-replies.js';
import { commandFailure } from '../exec/command-request.js';
import { isLongList, encodeReplyPaced } from '../resp/large-replies.js';
import { errorReply, isLarge, onReplyCharged, type Reply, replyBytes } from '../resp/replies.js';
import type { ProtocolError, RedisRequest } from '../resp/request-parser.js';
import { admitCommand } from './admit-command.js';
import { ConnectionInput } from './connection-input.js';
import { ConnectionOutput, type SharedOutputState } from './connection-output.js';
import { findCommand } from './find-command.js';
import { gatherSets, mayGatherSets } from './gather-sets.js';
import { HangUpWatch } from './hang-up-watch.js';
import { ReplySlot } from './reply-slot.js';
import { SetRun } from './set-run.js';

/** The state that a node's connections share. */
export interface SharedConnectionState extends SharedOutputState {
  readonly commands: ReadonlyMap<string, Command>;
  onClosed(connection: RedisConnection): void;
}

/** How long after its last reply a client that does not disconnect is cut off. */
const LINGER_MS = 1_000;
/** The memory of a blocked command, and of each argument as a key with its own wait queue. */
const BLOCKED_BYTES = 4 * 1024;
const BLOCKED_ARGUMENT_BYTES = 3 * 1024;

export class RedisConnection implements ClientConnection {
  readonly address: string;
  readonly client: RedisClient;
  readonly input: ConnectionInput;
  readonly output: ConnectionOutput;
  /** The number of started requests that have no reply yet. */
  inFlight = 0;
  /** Once set, nothing more is read. */
  isClosing = false;
  private readonly socket: Socket;
  private readonly shared: SharedConnectionState;
  /** Set while a command that nothing may overtake is in progress. */
  private isHeld = false;
  /** Set while a caller on the stack is starting requests. */
  private isDispatching = false;
  /** Set while the requests of a client that has reset its connection are still being executed. */
  private isOrphaned = false;
  private waitsForTurn = false;
  /** The number of next requests that are known to be too few for a run. */
  private ungathered = 0;
  /** Set once this node has begun to close the connection. */
  private isShutDown = false;
  /** This connection's part of `shared.inProgress`. */
  private inProgress = 0;
  private isAborted = false;
  /** Undefined until the first large read. */
  private hangUpWatch: HangUpWatch | undefined;

  constructor(parts: ClientParts, socket: Socket, shared: SharedConnectionState) {
    const client = (this.client = new RedisClient(parts, this));
    this.address = parts.address;
    this.socket = socket;
    this.shared = shared;
    this.input = new ConnectionInput(this, socket);
    this.output = new ConnectionOutput(this, socket, shared);
    socket.setNoDelay(true);
    readSocket(socket, this.input);
    socket.on('drain', () => this.guard(() => this.onDrain()));
    socket.on('end', () => this.guard(() => this.onInputEnded()));
    socket.on('error', (error) => client.logger.debug(errorFields(error), 'a Redis connection broke'));
    socket.on('close', () => this.guard(() => this.onSocketClosed()));
  }

  private onDrain(): void {
    this.client.memory.onUnreadMessages(0);
    this.output.account();
    this.advance();
  }

  private onSocketClosed(): void {
    this.hangUpWatch?.onGone();
    this.isOrphaned = !this.isDropped && !this.isClosing && this.input.hasBytes;
    if (!this.isOrphaned) return this.onClosed();
    this.output.flush();
    this.output.account();
    this.onInputEnded();
  }

  private onInputEnded(): void {
    this.input.hasEnded = true;
    this.cancelWait();
    this.advance();
  }

  /** Whether this node has closed the socket. If the client has, the requests that were read in full still run. */
  private get isDropped(): boolean {
    return this.socket.destroyed && this.socket.errored === null;
  }

  shutDown(): void {
    this.isClosing = true;
    this.cancelWait();
    this.maybeClose();
    if (!this.isShutDown) this.cutOffIfWaiting();
    this.isShutDown = true;
  }

  /** Ends a connection that is being closed, if it still waits for its client or a pause after a grace period. */
  private cutOffIfWaiting(): void {
    const check = (): void => {
      const isStuck = this.output.replyTurns?.isStuck === true;
      // The writes would otherwise run after the pause, long after their client was killed.
      if (isStuck && this.output.holdsPausedWrites) this.client.requests.cancel();
      if (isStuck || this.socket.writableLength > 0) this.disconnect();
      if (isStuck) this.output.replyTurns?.advance();
      if (this.inFlight > 0 && !this.isAborted) this.cutOffIfWaiting();
    };
    if (this.inFlight > 0 || this.socket.writableLength > 0) setTimeout(check, LINGER_MS).unref();
  }

  get isFull(): boolean {
    return this.output.isFull;
  }

  get turns(): ReplyTurns {
    return this.output.turns;
  }

  push(bytes: Uint8Array | (() => void), isUrgent?: boolean): void {
    this.output.push(bytes, isUrgent);
  }

  get isGone(): boolean {
    return this.socket.destroyed;
  }

  whileWanted<Result>(read: (signal: AbortSignal) => Promise<Result>, mayOpenReply = true): Promise<Result> {
    this.hangUpWatch ??= new HangUpWatch({
      guard: (step) => this.guard(step),
      probe: (mayOpen) => this.output.probe(mayOpen),
    });
    if (this.isGone) this.hangUpWatch.onGone();
    return this.hangUpWatch.run(read, mayOpenReply);
  }

  get hasLargeReads(): boolean {
    return this.hangUpWatch?.hasReads === true;
  }

  get isHeldBack(): boolean {
    return !this.isShutDown && this.output.replyTurns?.isStuck === true;
  }

  nextCommand(): ReplySlot | undefined {
    return this.output.slots.find(({ reply }) => reply === undefined);
  }

  /** Whether the client is waiting for this node. */
  get isWaiting(): boolean {
    return this.output.slots.length > 0 || this.input.waitsForMemory || this.waitsForTurn;
  }

  disconnect(): void {
    this.isClosing = true;
    this.socket.destroy();
    if (this.isOrphaned) queueMicrotask(() => this.guard(() => this.onClosed()));
    this.isOrphaned = false;
  }

  /** The boundary of the connection's own steps. */
  guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.onInternalError(error);
    }
  }

  readonly onInternalError = (error: unknown): void => {
    this.client.node.service.errors.onRequestError(error);
    this.abort();
  };

  closeAfterError(): void {
    if (!this.isShutDown) setTimeout(() => this.abort(), LINGER_MS).unref();
    this.shutDown();
  }

  /** Some of its commands may never end, so the node stops counting all of them. */
  abort(): void {
    if (this.isAborted) return;
    this.countInProgress(-this.inProgress);
    this.isAborted = true;
    this.disconnect();
    this.client.requests.cancel();
    this.client.departed.delete(this.client);
    this.client.memory.onAborted();
    // The error may have interrupted the closing itself.
    if (this.socket.closed) queueMicrotask(() => this.guard(() => this.onClosed()));
  }

  countInProgress(change: number): void {
    if (this.isAborted) return;
    this.inProgress += change;
    this.shared.inProgress += change;
  }

  onStalled(): void {
    this.disconnect();
  }

  transferredBytes(): number {
    return this.socket.bytesRead + sentBytes(this.socket) + this.output.directBytes;
  }

  buffered(): readonly [input: number, output: number] {
    return [this.input.parser.heldBytes + this.input.readAhead.bytes, this.output.bytes];
  }

  unanswered(): readonly ReplySlot[] {
    return this.output.slots.filter(({ reply }) => reply === undefined);
  }

  get isBehind(): boolean {
    return this.inFlight > 1 || this.input.readAhead.isPaused || this.input.hasEnded;
  }

  confirmOpen(): Promise<Reply | undefined> {
    return this.input.confirmOpen();
  }

  takeSocket(): Socket | undefined {
    this.output.flush();
    const { output, client, socket } = this;
    return output.slots.length > 1 || client.isSubscribed || client.tracking !== undefined ? undefined : socket;
  }

  /** Starts all requests that may start now. */
  advance(): void {
    try {
      this.isDispatching = true;
      const isThrottled = !this.dispatchAll();
      this.isDispatching = false;
      if (isThrottled) {
        this.client.memory.onInputPaused();
        // Reading the socket detects whether a blocked client has disconnected.
        if (!this.client.isBlocked || this.input.parser.heldBytes > UNCLAIMED_BYTES) this.input.readAhead.pause();
        return;
      }
      this.output.flushSoon();
      if (this.input.hasEnded && this.input.readAhead.bytes === 0) this.isClosing = true;
      if (this.isClosing) this.maybeClose();
      else if (!this.input.waitsForMemory) this.input.readAhead.resume();
    } catch (error) {
      this.isDispatching = false;
      this.onInternalError(error);
    }
  }

  onWait(waits: boolean): void {
    this.countInProgress(waits ? -1 : 1);
    const blocked = this.output.slots.findLast(({ reply }) => reply === undefined);
    if (!waits) {
      this.client.memory.retain('blocked_commands', 0);
      if (blocked !== undefined) blocked.startedAtMs = performance.now();
      return void this.input.readAhead.pause();
    }
    blocked?.releaseInput();
    this.client.memory.releaseFinished();
    this.output.releaseQueuedPushes();
    if (this.isClosing || this.input.hasEnded) this.cancelWait();
    else this.input.readAhead.resume();
    this.input.readAhead.onOutput();
    const bytes = (blocked?.words ?? []).reduce(
      (sum, { length }) => sum + BLOCKED_ARGUMENT_BYTES + 5 * length,
      BLOCKED_BYTES,
    );
    if (!this.client.memory.tryRetain('blocked_commands', bytes))
      this.client.wait?.stop(errorReply(retainedLimitError('blocked_commands')));
  }

  /** Cancels a blocked or paused command, so that nothing is changed for a client that is gone or must switch to another node. */
  private cancelWait(): void {
    this.client.wait?.stop(DISCONNECTED);
    this.client.resumePaused?.();
  }

  /** Starts the parsed requests. Returns false if some may not start yet. */
  private dispatchAll(): boolean {
    while (!this.isClosing && !this.isDropped && !this.input.waitsForMemory) {
      if (!this.mayDispatch) {
        this.output.flushSoon();
        if (!this.mayDispatch) return false;
      }
      const isParsing = this.input.parser.unreadBytes + this.input.peeked.length > 0;
      if (isParsing && !clientWork.hasTime((this.client.askedAtMs = performance.now()))) {
        this.awaitTurn();
        return false;
      }
      const request = this.input.nextRequest();
      if (request === undefined) {
        if (this.input.readAhead.bytes > 0 && this.input.tryParseAhead()) continue;
        break;
      }
      if (this.ungathered > 0) this.ungathered--;
      else if (this.input.parser.unreadBytes + this.input.peeked.length > 0 && this.tryBeginRun(request)) continue;
      const at = this.output.slots.length;
      this.begin(request);
      if (this.client.suppressedReplies > 0) this.suppressReply(this.output.slots[at]);
    }
    return true;
  }

  private awaitTurn(): void {
    const command = this.shared.commands.get(this.input.parser.peekName());
    this.waitsForTurn = true;
    this.output.flushSoon();
    clientWork.enqueue(command?.name ?? 'unknown command', () => {
      this.waitsForTurn = false;
      this.guard(() => this.advance());
    });
  }

  /** CLIENT REPLY does not suppress subscribe and unsubscribe confirmations. */
  private suppressReply(slot: ReplySlot | undefined): void {
    this.client.suppressedReplies--;
    if (slot !== undefined) slot.isSuppressed = slot.command?.name.endsWith('subscribe') !== true;
  }

  /** Flushes at the end of an event-loop iteration, which may free capacity for further requests. */
  flushAndResume(): void {
    this.output.flush();
    if (this.isClosing || this.input.hasEnded || this.input.readAhead.isPaused) this.advance();
  }

  private get mayDispatch(): boolean {
    if (this.isHeld || this.waitsForTurn || this.inFlight >= LIMITS.maxRequestsPerRedisConnection) return false;
    const unsentBytes = this.socket.writableLength + this.output.readyBytes;
    // Claimed input must not wait for the client to read (I68 g). It adds one reply, and QUEUED for each command.
    const holdsClaim = this.client.memory.input !== undefined && this.client.transaction?.isBroken !== true;
    const isBusy = (unsentBytes > 0 || this.inFlight > 0) && !(holdsClaim && unsentBytes < LIMITS.maxPipelineBytes);
    if (isBusy && unsentBytes + this.inFlight * this.output.typicalReplyBytes >= LIMITS.maxRedisUnsentBytes)
      return false;
    // I90 b: its own replies resume the connection, so it never waits for the requests of others.
    return this.inFlight === 0 || this.shared.inProgress < LIMITS.maxRedisRequestsInFlight;
  }

  onProtocolError({ message }: ProtocolError): void {
    this.output.deliver(errorReply(`ERR Protocol error: ${message}`));
    this.isClosing = true;
  }

  private begin(request: RedisRequest): void {
    if (this.client.transaction === undefined) this.input.pipelineLength++;
    const command = findCommand(this.shared.commands, this.client, request);
    if (command === undefined) return void (this.isClosing = true);
    if (command instanceof CommandError) return this.output.deliver(this.refuse(command));
    const slot = new ReplySlot(this, command, this.input.batch);
    this.output.slots = appended(this.output.slots, slot);
    if (this.client.transaction === undefined || command.name === 'exec') slot.input = this.client.memory.takeInput();
    this.inFlight++;
    slot.batch.pendingCount++;
    this.countInProgress(1);
    let reply: ReturnType<typeof admitCommand>;
    try {
      reply = admitCommand(slot, command, request.args);
    } catch (error) {
      if (this.client.transaction !== undefined) this.client.transaction.isBroken = true;
      reply = commandFailure(this.client, command, error);
    }
    if (slot.isBarrier && slot.reply === undefined) this.isHeld = true;
    if (slot.input !== undefined && this.output.replyTurns?.hasWaiters === true) this.output.accountInputsBehind();
    if (reply === undefined) return;
    if (reply instanceof Promise) this.awaitReply(slot, reply);
    else this.onReply(slot, reply);
    if (this.client.isQuitting) this.isClosing = true;
  }

  /** Starts the request together with those that follow it, if they are plain sets (set-run.ts). */
  private tryBeginRun(first: RedisRequest): boolean {
    const { client, input, shared } = this;
    const command = shared.commands.get(first.name);
    if (command?.fastPath === undefined || !command.flags.includes('write') || !mayGatherSets(client)) return false;
    const maxCount = Math.min(
      LIMITS.maxRequestsPerRedisConnection - this.inFlight,
      LIMITS.maxRedisRequestsInFlight - shared.inProgress,
    );
    const { count, groups } = gatherSets(client, command, maxCount, (at) => (at === 0 ? first : input.peek(at - 1)));
    if (groups === undefined) {
      this.ungathered = Math.max(0, count - 1);
      return false;
    }
    input.skip(count - 1);
    input.pipelineLength += count;
    client.lastCommand = command.name;
    const slot = new ReplySlot(this, command, input.batch);
    slot.count = count;
    slot.words = first.args;
    slot.database = client.database;
    slot.precedesPause = true;
    this.output.slots = appended(this.output.slots, slot);
    this.inFlight += count;
    slot.batch.pendingCount++;
    this.countInProgress(count);
    this.isHeld = true;
    new SetRun(this, slot).start(groups);
    return true;
  }

  onRunOrdered(): void {
    this.isHeld = false;
    if (!this.isDispatching) this.output.resumeLater();
  }

  onRunFailure(reply: Reply): Reply {
    return isClusterFailure(reply) ? this.onClusterFailure(reply) : reply;
  }

  private awaitReply(slot: ReplySlot, reply: Promise<Reply | undefined>): void {
    const onError = (error: unknown): void =>
      isDelivering
        ? this.onInternalError(error)
        : this.guard(() => this.onReply(slot, commandFailure(this.client, slot.command, error)));
    let isDelivering = false;
    detach(reply, onError, (answer) => {
      isDelivering = true;
      if (answer !== undefined) this.onReply(slot, answer);
    });
  }

  /**
   * Records the reply for a slot. It may be called synchronously, or by a store that is in the middle of an operation.
   */
  onReply(slot: ReplySlot, reply: Reply): void {
    if (isLarge(reply)) return this.output.assemble(slot, reply.inPieces(this.client.node.service.memory.buffers));
    if (Array.isArray(reply) && isLongList(reply)) {
      return this.output.assemble(slot, encodeReplyPaced(reply, slot.isBarrier ? this.client.protocol : slot.protocol));
    }
    if (isClusterFailure(reply)) reply = this.onClusterFailure(reply);
    // Earlier commands are answered before the connection closes, or the client might resend them.
    if (reply === DISCONNECTED) slot.isSuppressed = this.isClosing = true;
    slot.record(reply);
    slot.reply = reply;
    const bytes = replyBytes(reply);
    this.output.readyBytes += bytes;
    if (bytes > LIMITS.largeValueBytes) onReplyCharged(reply);
    slot.releaseInput();
    if (this.output.replyTurns?.isBusy === true) slot.unpin();
    if (this.client.memory.hasFinished) {
      this.output.account();
      this.client.memory.releaseFinished();
    }
    if (slot.isBarrier) {
      this.isHeld = false;
      slot.protocol = this.client.protocol; // HELLO replies in the protocol that it has selected.
    }
    this.inFlight -= slot.count;
    slot.batch.pendingCount--;
    this.countInProgress(-slot.count);
    if (this.isClosing && this.inFlight === 0) this.client.departed.delete(this.client);
    this.output.replyTurns?.advance();
    if (this.isDispatching) return;
    this.output.flushSoon(slot.batch);
    const mayResume = this.inFlight <= LIMITS.maxRequestsPerRedisConnection / 2 && this.input.readAhead.isPaused;
    const isOver = this.inFlight === 0 && (this.isClosing || this.input.hasEnded);
    if (mayResume || isOver) this.output.resumeLater();
  }

  /** Returns the reply to send. A pipeline gets no LOADING, after which redis-py would resend its applied writes too. */
  private onClusterFailure(reply: Reply): Reply {
    const { disconnectsOnFailure, serverMode } = this.client.node;
    if (disconnectsOnFailure) this.disconnect();
    else if (serverMode === 'standalone' && this.input.pipelineLength === 1 && !this.input.hasBytes)
      return asLoading(reply);
    return reply;
  }

  private refuse(error: CommandError): Reply {
    const { transaction } = this.client;
    if (transaction !== undefined) transaction.isBroken = true;
    return errorReply(error.message);
  }

  async awaitPauseChange(): Promise<boolean> {
    if (this.isClosing || this.input.hasEnded) return false;
    this.countInProgress(-1);
    this.input.readAhead.resume();
    await new Promise<void>((resolve) => (this.client.resumePaused = this.client.node.pause.onceChanged(resolve)));
    this.client.resumePaused = undefined;
    this.input.readAhead.pause();
    this.countInProgress(1);
    return true;
  }

  private maybeClose(): void {
    if (this.isOrphaned) return this.disconnect();
    if (this.inFlight > 0 || this.socket.destroyed || this.socket.writableEnded) return;
    this.output.flush();
    this.socket.end();
    // Further input is discarded, because closing with unread input would reset the connection and lose the last reply.
    this.input.readAhead.dropAll();
    const linger = (): void => {
      const timer = setTimeout(() => this.socket.destroy(), LINGER_MS).unref();
      // The timer would keep the state of a closed connection alive.
      this.socket.once('close', () => clearTimeout(timer));
    };
    // A client that has ended its own pipeline may read the replies as late as it likes.
    if (this.input.hasEnded || this.client.isQuitting) this.socket.once('finish', linger);
    else linger();
  }

  private onClosed(): void {
    this.isClosing = true;
    this.cancelWait();
    this.input.readAhead.dropAll();
    this.client.memory.onClosed();
    this.output.account();
    if (this.client.isSubscribed) this.client.listening.removeAll();
    this.client.stopTracking();
    this.output.flush();
    if (this.inFlight > 0 && !this.isAborted) this.client.departed.add(this.client);
    this.shared.onClosed(this);
  }
}
