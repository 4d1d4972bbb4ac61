/**
 * Serves one connection to the Redis port. It reads pipelined requests, runs them concurrently and writes their replies
 * in the same order.
 *
 * Backpressure applies throughout. A client that sends faster than the node works is read more slowly, so requests that
 * have not started wait in its socket. While a client does not read its replies, its requests are buffered and not
 * started. A large value is read only when the node has memory for it.
 */
import { clientWork } from '../../base/scheduling/scheduler.js';
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import type { Socket } from 'node:net';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { copyInto } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { errorFields } from '../../base/log.js';
import { ReadAhead } from '../../net/link/read-ahead.js';
import { sentBytes, readSocket, type SocketReader } from '../../net/link/socket-reads.js';
import { UNCLAIMED_BYTES, retainedLimitError } from '../client/connection-memory.js';
import { type ClientConnection, type ClientParts, RedisClient, DISCONNECTED } from '../client/redis-client.js';
import { ReplyTurns } from '../client/reply-turns.js';
import { isUnansweredWrite } from '../client/running-writes.js';
import { copyQueued } from '../commands/transactions/transaction-commands.js';
import { type Command, CommandError } from '../definition/command.js';
import { asLoading, isClusterFailure } from '../definition/error-replies.js';
import { commandFailure } from '../exec/command-request.js';
import { writeReply } from '../resp/encode-reply.js';
import { isLongList, LARGE_BYTES, encodeReplyPaced } from '../resp/large-replies.js';
import {
  errorReply,
  errorPrefix,
  isError,
  isLarge,
  onReplyCharged,
  type Pieces,
  releaseRedisReply,
  type Reply,
  replyBytes,
} from '../resp/replies.js';
import type { ReplyBuffer } from '../resp/reply-buffer.js';
import { ProtocolError, RequestParser, type RedisRequest } from '../resp/request-parser.js';
import { admitCommand } from './admit-command.js';
import { findCommand } from './find-command.js';
import { PushQueue } from './push-queue.js';
import { type Batch, ReplySlot } from './reply-slot.js';

/** The state that a node's connections share. */
export interface SharedConnectionState {
  readonly commands: ReadonlyMap<string, Command>;
  readonly output: ReplyBuffer;
  /** The number of requests in flight across all connections. */
  inProgress: number;
  /** Calls the connection's `flushAndResume` at the end of this event-loop iteration. */
  flushLater(connection: RedisConnection): void;
  /** Works like `flushLater`, but after a few milliseconds. */
  scheduleFlush(connection: RedisConnection): void;
  onClosed(connection: RedisConnection): void;
}

/** The number of requests that a client may have in flight before the size of its replies is known. */
const INITIAL_IN_FLIGHT = 128;
/** This many bytes of replies are written without waiting for the rest of their batch. */
const FLUSH_THRESHOLD_BYTES = 16 * 1024;
/** How long after its last reply a client that does not disconnect is cut off. */
const LINGER_MS = 1_000;
/** The memory of a blocked command, and of each argument as a key with its own wait queue. */
const BLOCKED_BYTES = 4 * 1024;
const BLOCKED_ARGUMENT_BYTES = 3 * 1024;
const TOO_MUCH_BEHIND = errorReply(
  'OOM too much input waits behind this blocked command; give it a connection of its own',
);
/** A socket's buffers are empty after this many reads, so a client that still delivers input is connected. */
const MAX_CONFIRMING_READS = 64;

export class RedisConnection implements SocketReader, ClientConnection {
  readonly address: string;
  readonly client: RedisClient;
  private readonly socket: Socket;
  private readonly shared: SharedConnectionState;
  private readonly input: ReadAhead;
  private readonly parser: RequestParser;
  /** The reply slots in request order. */
  private slots: readonly ReplySlot[] = NO_ITEMS;
  private inFlight = 0;
  /** The batch of the most recent read. */
  private batch: Batch = { pendingCount: 0 };
  /** The number of commands since the connection was last idle. A transaction counts as one. */
  private pipelineLength = 0;
  /** Set while a command that nothing may overtake is in progress. */
  private isHeld = false;
  /** Set while a caller on the stack is starting requests. */
  private isDispatching = false;
  /**
   * The recent reply size, or a guess before the first reply. It determines how many requests may start before the
   * client has read their replies.
   */
  private typicalReplyBytes = LIMITS.maxRedisBacklogBytes / INITIAL_IN_FLIGHT;
  /** The total size of the replies that wait for an earlier one. */
  private readyBytes = 0;
  /** The number of large replies that wait to have their next piece built. */
  private assemblingCount = 0;
  /** The bytes of the replies that have bypassed the socket's counters. */
  private directBytes = 0;
  private readonly pushes = new PushQueue();
  private isFlushDue = false;
  private isFlushScheduled = false;
  private inputEnded = false;
  /** Once set, nothing more is read. */
  private isClosing = false;
  /** Set while the requests of a client that has reset its connection are still being executed. */
  private isOrphaned = false;
  private waitsForMemory = false;
  private waitsForTurn = false;
  private isConfirming = false;
  private wasEndHidden = false;
  /** Set once this node has begun to close the connection. */
  private isShutDown = false;
  /** Undefined until the first large reply. */
  private replyTurns: ReplyTurns | undefined;
  private stopWatchingPause: (() => void) | undefined;

  constructor(parts: ClientParts, socket: Socket, shared: SharedConnectionState) {
    const client = (this.client = new RedisClient(parts, this));
    this.address = parts.address;
    this.socket = socket;
    this.shared = shared;
    this.parser = new RequestParser('client', client.node.service.memory.buffers);
    this.input = new ReadAhead({
      source: socket,
      isByteStream: true,
      memory: client.node.service.memory,
      client: this,
      authContext: client.authContext,
      logger: client.logger,
      isOutputBlocked: () => socket.writableNeedDrain,
      mustSeeEnd: () => this.isConfirming || client.wait !== undefined,
      onEndHidden: () => {
        this.wasEndHidden = true;
        client.wait?.stop(TOO_MUCH_BEHIND);
      },
    });
    socket.setNoDelay(true);
    readSocket(socket, this);
    socket.on('drain', () => {
      client.memory.onUnreadMessages(0);
      this.accountOutput();
      this.advance();
    });
    socket.on('end', () => this.onInputEnded());
    socket.on('error', (error) => client.logger.debug(errorFields(error), 'a Redis connection broke'));
    socket.on('close', () => {
      this.isOrphaned = !this.isDropped && !this.isClosing && this.hasInput;
      if (!this.isOrphaned) return this.onClosed();
      this.flush();
      this.accountOutput();
      this.onInputEnded();
    });
  }

  private onInputEnded(): void {
    this.inputEnded = true;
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
      const isStuck = this.replyTurns?.isStuck === true;
      // The writes would otherwise run after the pause, long after their client was killed.
      if (isStuck && this.holdsPausedWrites) this.client.requests.cancel();
      if (isStuck || this.socket.writableLength > 0) this.disconnect();
      if (isStuck) this.replyTurns?.advance();
      if (this.inFlight > 0) this.cutOffIfWaiting();
    };
    if (this.inFlight > 0 || this.socket.writableLength > 0) setTimeout(check, LINGER_MS).unref();
  }

  get isFull(): boolean {
    const bytes = this.socket.writableLength + this.readyBytes + this.assemblingCount * LARGE_BYTES;
    return bytes >= LIMITS.maxRedisBacklogBytes;
  }

  get isGone(): boolean {
    return this.socket.destroyed;
  }

  get isHeldBack(): boolean {
    return !this.isShutDown && this.replyTurns?.isStuck === true;
  }

  private get holdsPausedWrites(): boolean {
    const { node, requests } = this.client;
    if (node.pause.mode === undefined || requests.isCancelled) return false;
    return this.slots.some((slot) => slot.precedesPause && isUnansweredWrite(slot));
  }

  get turns(): ReplyTurns {
    return (this.replyTurns ??= this.createTurns());
  }

  private createTurns(): ReplyTurns {
    const { requests } = this.client;
    const turns = new ReplyTurns({
      backlog: () => (this.isGone ? [0, 0] : [this.unreadBytes, this.buffered()[1]]),
      nextCommand: () => this.nextCommand(),
      runningCount: () => requests.runningCount,
      isAssembling: () => this.assemblingCount > 0,
      isPaused: () => this.holdsPausedWrites,
      onWait: (waits) => this.onTurnWait(waits),
    });
    requests.onEnded = () => turns.advance();
    return turns;
  }

  private onTurnWait(waits: boolean): void {
    this.shared.inProgress += waits ? -1 : 1;
    if (waits) for (const slot of this.slots) slot.unpin();
    this.accountInputsBehind();
    if (this.turns.hasWaiters) this.watchPause();
    else this.stopWatchingPause?.();
  }

  private watchPause(): void {
    this.stopWatchingPause ??= this.client.node.pause.onceChanged(() => {
      this.stopWatchingPause = undefined;
      if (!this.turns.hasWaiters) return;
      this.watchPause();
      this.turns.advance();
    });
  }

  /** The arguments of a write that is behind an unread reply can be parked like that reply (I68 f). */
  private accountInputsBehind(): void {
    const isAwaited = this.turns.hasWaiters && this.unreadBytes >= LIMITS.maxRedisBacklogBytes;
    const { memory } = this.client.node.service;
    for (const { input } of this.slots)
      if (input !== undefined) memory.awaitClient(input, isAwaited ? this : undefined);
  }

  nextCommand(): ReplySlot | undefined {
    return this.slots.find(({ reply }) => reply === undefined);
  }

  /** Whether the client is waiting for this node. */
  get isWaiting(): boolean {
    return this.slots.length > 0 || this.waitsForMemory || this.waitsForTurn;
  }

  disconnect(): void {
    this.isClosing = true;
    this.socket.destroy();
    if (this.isOrphaned) queueMicrotask(() => this.onClosed());
    this.isOrphaned = false;
  }

  onStalled(): void {
    this.disconnect();
  }

  transferredBytes(): number {
    return this.socket.bytesRead + sentBytes(this.socket) + this.directBytes;
  }

  buffered(): readonly [input: number, output: number] {
    return [this.parser.heldBytes + this.input.bytes, this.socket.writableLength + this.readyBytes];
  }

  unanswered(): readonly ReplySlot[] {
    return this.slots.filter(({ reply }) => reply === undefined);
  }

  get isBehind(): boolean {
    return this.inFlight > 1 || this.input.isPaused || this.inputEnded;
  }

  async confirmOpen(): Promise<Reply | undefined> {
    await this.client.requests.runAsBarrier(() => Promise.resolve());
    this.isConfirming = true;
    this.wasEndHidden = false;
    this.input.onOutput();
    // The event loop polls the socket between two immediates, but not always before the first.
    await nextIteration();
    for (let reads = 0, bytes = -1; bytes !== this.socket.bytesRead && reads < MAX_CONFIRMING_READS; reads++) {
      bytes = this.socket.bytesRead;
      await nextIteration();
    }
    this.isConfirming = false;
    this.input.onOutput();
    return this.popRefusal;
  }

  private get popRefusal(): Reply | undefined {
    if (this.inputEnded || this.isClosing || this.socket.destroyed) return DISCONNECTED;
    return this.wasEndHidden ? TOO_MUCH_BEHIND : undefined;
  }

  takeSocket(): Socket | undefined {
    this.flush();
    const { slots, client, socket } = this;
    return slots.length > 1 || client.isSubscribed || client.tracking !== undefined ? undefined : socket;
  }

  /** Starts all requests that may start now. */
  advance(): void {
    this.isDispatching = true;
    const isThrottled = !this.dispatchAll();
    this.isDispatching = false;
    if (isThrottled) {
      this.client.memory.onInputPaused();
      // Reading the socket detects whether a blocked client has disconnected.
      if (!this.client.isBlocked || this.parser.heldBytes > UNCLAIMED_BYTES) this.input.pause();
      return;
    }
    this.flushSoon();
    if (this.inputEnded && this.input.bytes === 0) this.isClosing = true;
    if (this.isClosing) this.maybeClose();
    else if (!this.waitsForMemory) this.input.resume();
  }

  onWait(waits: boolean): void {
    this.shared.inProgress += waits ? -1 : 1;
    const blocked = this.slots.findLast(({ reply }) => reply === undefined);
    if (!waits) {
      this.client.memory.retain('blocked_commands', 0);
      if (blocked !== undefined) blocked.startedAtMs = performance.now();
      return void this.input.pause();
    }
    blocked?.releaseInput();
    this.client.memory.releaseFinished();
    this.releaseQueuedPushes();
    if (this.isClosing || this.inputEnded) this.cancelWait();
    else this.input.resume();
    this.input.onOutput();
    const bytes = (blocked?.words ?? []).reduce(
      (sum, { length }) => sum + BLOCKED_ARGUMENT_BYTES + 5 * length,
      BLOCKED_BYTES,
    );
    if (!this.client.memory.tryRetain('blocked_commands', bytes))
      this.client.wait?.stop(errorReply(retainedLimitError('blocked_commands')));
  }

  /**
   * Lets push messages overtake the blocked command. No request was started after it, so everything behind it is a push
   * message.
   */
  private releaseQueuedPushes(): void {
    const { slots } = this;
    const at = slots.findLastIndex(({ reply }) => reply === undefined);
    if (at >= 0) this.slots = [...slots.toSpliced(at, 1), slots[at]!];
    if (slots.length > 1) this.resumeLater();
  }

  /** Cancels a blocked or paused command, so that nothing is changed for a client that is gone or must switch to another node. */
  private cancelWait(): void {
    this.client.wait?.stop(DISCONNECTED);
    this.client.resumePaused?.();
  }

  /** Starts the parsed requests. Returns false if some may not start yet. */
  private dispatchAll(): boolean {
    while (!this.isClosing && !this.isDropped && !this.waitsForMemory) {
      if (!this.mayDispatch) {
        this.flushSoon();
        if (!this.mayDispatch) return false;
      }
      if (this.parser.unreadBytes > 0 && !clientWork.hasTime((this.client.askedAtMs = performance.now()))) {
        this.awaitTurn();
        return false;
      }
      const request = this.nextRequest();
      if (request === undefined) {
        const buffered = this.waitsForMemory ? undefined : this.input.take();
        if (buffered === undefined) break;
        this.parse(buffered);
        continue;
      }
      const at = this.slots.length;
      this.begin(request);
      if (this.client.suppressedReplies > 0) this.suppressReply(this.slots[at]);
    }
    return true;
  }

  private awaitTurn(): void {
    const command = this.shared.commands.get(this.parser.peekName());
    this.waitsForTurn = true;
    this.flushSoon();
    clientWork.enqueue(command?.name ?? 'unknown command', () => {
      this.waitsForTurn = false;
      this.advance();
    });
  }

  /** CLIENT REPLY does not suppress subscribe and unsubscribe confirmations. */
  private suppressReply(slot: ReplySlot | undefined): void {
    this.client.suppressedReplies--;
    if (slot !== undefined) slot.isSuppressed = slot.command?.name.endsWith('subscribe') !== true;
  }

  /** Flushes at the end of an event-loop iteration, which may free capacity for further requests. */
  flushAndResume(): void {
    this.flush();
    if (this.isClosing || this.inputEnded || this.input.isPaused) this.advance();
  }

  /** Sends the replies that are ready, up to the first that is not. */
  private flush(): void {
    this.isFlushDue = false;
    if (this.pushes.isDue) this.sendPushed();
    const { slots, socket } = this;
    let ready = 0;
    while (ready < slots.length && slots[ready]?.reply !== undefined)
      this.readyBytes -= replyBytes(slots[ready++]?.reply);
    if (ready === 0) return;
    const done = ready === slots.length ? slots : slots.slice(0, ready);
    this.slots = done === slots ? NO_ITEMS : slots.slice(ready);
    if (socket.destroyed || !socket.writable) return done.forEach(({ reply }) => releaseRedisReply(reply ?? null));
    if (socket.writableLength === 0) this.pushes.heldBytes = 0;
    const { output } = this.shared;
    for (const { reply = null, protocol, isSuppressed } of done) {
      if (isSuppressed) releaseRedisReply(reply);
      else writeReply(output, reply, protocol);
    }
    const bytes = output.flushTo(socket);
    this.directBytes += output.directBytes;
    this.accountOutput();
    this.client.stats.outputBytes += bytes;
    this.typicalReplyBytes = Math.max(bytes / ready, this.typicalReplyBytes * 0.9);
    for (const { reply = null, onSent } of done) onSent?.(reply);
  }

  /**
   * Queues a push message behind the replies to earlier requests, except that of a blocked command, which may wait
   * forever.
   */
  push(bytes: Uint8Array | (() => void), isUrgent = false): void {
    const { slots, client, pushes } = this;
    if (typeof bytes === 'function') return pushes.defer(bytes);
    if (!isUrgent) pushes.runDeferred();
    if (isUrgent || slots.length === (client.wait === undefined ? 0 : 1)) pushes.add(bytes);
    else {
      this.deliver({ type: 'encoded', bytes });
      if (client.wait !== undefined) this.releaseQueuedPushes();
      if (!pushes.tryHold(bytes.length)) this.disconnect();
    }
    if (isUrgent || pushes.isFull) this.sendPushed(isUrgent);
    else this.resumeLater();
  }

  private sendPushed(isUrgent = false): void {
    if (!isUrgent) this.pushes.runDeferred();
    this.client.stats.outputBytes += this.pushes.flushTo(this.socket);
    if (this.socket.writableNeedDrain) this.client.memory.onUnreadMessages(this.socket.writableLength);
    if (this.client.memory.output !== undefined || this.input.isPaused) this.accountOutput();
  }

  private get mayDispatch(): boolean {
    if (this.isHeld || this.waitsForTurn || this.inFlight >= LIMITS.maxRequestsPerRedisConnection) return false;
    const backlog = this.socket.writableLength + this.readyBytes;
    // Claimed input must not wait for the client to read (I68 g). It adds one reply, and QUEUED for each command.
    const holdsClaim = this.client.memory.input !== undefined && this.client.transaction?.isBroken !== true;
    const isBusy = (backlog > 0 || this.inFlight > 0) && !(holdsClaim && backlog < LIMITS.maxPipelineBytes);
    if (isBusy && backlog + this.inFlight * this.typicalReplyBytes >= LIMITS.maxRedisBacklogBytes) return false;
    // I90 b: its own replies resume the connection, so it never waits for the backlog of others.
    return this.inFlight === 0 || this.shared.inProgress < LIMITS.maxRedisRequestsInFlight;
  }

  /** Copies the bytes out of the inbox, because arguments are views of them for as long as their requests run. */
  onInbox(inbox: Buffer, count: number): void {
    if (count > LIMITS.borrowedValueBytes && !this.input.isPaused && this.parser.expectsValues) {
      // The parser copies each argument instead.
      this.onBytes(inbox.subarray(0, count), true);
      return this.parser.endBorrowing();
    }
    const bytes = Buffer.allocUnsafe(count);
    copyInto(bytes, 0, inbox, 0, count);
    this.onBytes(bytes);
  }

  onBytes(bytes: Buffer, isBorrowed = false): void {
    if (this.isClosing) return;
    this.client.stats.inputBytes += bytes.length;
    if (this.slots.length === 0 && !this.hasInput && this.client.transaction === undefined) this.pipelineLength = 0;
    if (this.input.isPaused) return this.input.add(bytes);
    this.parse(bytes, isBorrowed);
    this.advance();
  }

  private get hasInput(): boolean {
    return this.parser.heldBytes + this.input.bytes > 0;
  }

  private parse(bytes: Buffer, isBorrowed = false): void {
    this.parser.push(bytes, isBorrowed);
    if (this.batch.pendingCount > 0) this.batch = { pendingCount: 0 };
  }

  private nextRequest(): RedisRequest | undefined {
    try {
      const request = this.parser.next();
      if (request !== undefined) return request;
      if (this.parser.heldBytes > LIMITS.maxClientMessageBytes && this.client.authContext.needsLogin)
        throw new ProtocolError('too big request before authentication');
      this.accountInput();
      return undefined;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.deliver(errorReply(`ERR Protocol error: ${error.message}`));
      this.isClosing = true;
      return undefined;
    }
  }

  /** Claims memory for an incomplete request or transaction, and stops reading until it is granted. */
  private accountInput(): void {
    const { parser, client } = this;
    if (client.transaction !== undefined) copyQueued(client.transaction);
    client.memory.onBuffered(parser.heldBytes, this.socket.writableLength);
    const bytes = parser.heldBytes + (client.transaction?.bytes ?? 0);
    if (bytes <= UNCLAIMED_BYTES) return client.memory.releaseInput();
    this.waitsForMemory = !client.memory.onInput(bytes, parser.missingBytes, () => {
      this.waitsForMemory = false;
      this.advance();
    });
    if (this.waitsForMemory) this.input.pause();
  }

  /** Replies behind an unanswered request do not count, because that request may be waiting for memory. */
  private get unreadBytes(): number {
    const { socket, slots } = this;
    return socket.destroyed ? 0 : socket.writableLength + (slots[0]?.reply === undefined ? 0 : this.readyBytes);
  }

  private accountOutput(): void {
    const { socket, client, replyTurns } = this;
    client.memory.onOutput(this.unreadBytes);
    client.memory.onBuffered(this.parser.heldBytes, socket.writableLength);
    this.input.onOutput();
    if (replyTurns?.hasWaiters !== true) return;
    this.accountInputsBehind();
    replyTurns.advance();
  }

  private begin(request: RedisRequest): void {
    if (this.client.transaction === undefined) this.pipelineLength++;
    const command = findCommand(this.shared.commands, this.client, request);
    if (command === undefined) return void (this.isClosing = true);
    if (command instanceof CommandError) return this.deliver(this.refuse(command));
    const slot = new ReplySlot(this, command, this.batch);
    this.slots = appended(this.slots, slot);
    if (this.client.transaction === undefined || command.name === 'exec') slot.input = this.client.memory.takeInput();
    this.inFlight++;
    slot.batch.pendingCount++;
    this.shared.inProgress++;
    const reply = admitCommand(slot, command, request.args);
    if (slot.isBarrier && slot.reply === undefined) this.isHeld = true;
    if (slot.input !== undefined && this.replyTurns?.hasWaiters === true) this.accountInputsBehind();
    if (reply === undefined) return;
    if (reply instanceof Promise) this.awaitReply(slot, reply);
    else this.onReply(slot, reply);
    if (this.client.isQuitting) this.isClosing = true;
  }

  private awaitReply(slot: ReplySlot, reply: Promise<Reply | undefined>): void {
    reply.then(
      (answer) => answer !== undefined && this.onReply(slot, answer),
      (error: unknown) => this.onReply(slot, commandFailure(this.client, slot.command, error)),
    );
  }

  /**
   * Records the reply for a slot. It may be called synchronously, or by a store that is in the middle of an operation.
   */
  onReply(slot: ReplySlot, reply: Reply): void {
    if (isLarge(reply)) return this.assemble(slot, reply.inPieces(this.client.node.service.memory.buffers));
    if (Array.isArray(reply) && isLongList(reply)) {
      return this.assemble(slot, encodeReplyPaced(reply, slot.isBarrier ? this.client.protocol : slot.protocol));
    }
    if (isClusterFailure(reply)) reply = this.onClusterFailure(reply);
    // Earlier commands are answered before the connection closes, or the client might resend them.
    if (reply === DISCONNECTED) slot.isSuppressed = this.isClosing = true;
    slot.record(reply);
    slot.reply = reply;
    const bytes = replyBytes(reply);
    this.readyBytes += bytes;
    if (bytes > LIMITS.largeValueBytes) onReplyCharged(reply);
    slot.releaseInput();
    if (this.replyTurns?.isBusy === true) slot.unpin();
    if (this.client.memory.hasFinished) {
      this.accountOutput();
      this.client.memory.releaseFinished();
    }
    if (slot.isBarrier) {
      this.isHeld = false;
      slot.protocol = this.client.protocol; // HELLO replies in the protocol that it has selected.
    }
    this.inFlight--;
    slot.batch.pendingCount--;
    this.shared.inProgress--;
    if (this.isClosing && this.inFlight === 0) this.client.departed.delete(this.client);
    this.replyTurns?.advance();
    if (this.isDispatching) return;
    this.flushSoon(slot.batch);
    const mayResume = this.inFlight <= LIMITS.maxRequestsPerRedisConnection / 2 && this.input.isPaused;
    const isOver = this.inFlight === 0 && (this.isClosing || this.inputEnded);
    if (mayResume || isOver) this.resumeLater();
  }

  /** Returns the reply to send. A pipeline gets no LOADING, after which redis-py would resend its applied writes too. */
  private onClusterFailure(reply: Reply): Reply {
    const { disconnectsOnFailure, serverMode } = this.client.node;
    if (disconnectsOnFailure) this.disconnect();
    else if (serverMode === 'standalone' && this.pipelineLength === 1 && !this.hasInput) return asLoading(reply);
    return reply;
  }

  /** Builds one piece of a large reply, and yields to other clients before the next. */
  private assemble(slot: ReplySlot, pieces: Pieces): void {
    let next: IteratorResult<undefined, Reply>;
    try {
      next = pieces.next();
    } catch (error) {
      return this.onReply(slot, commandFailure(this.client, slot.command, error));
    }
    if (next.done === true) return this.onReply(slot, next.value);
    this.assemblingCount++;
    clientWork.enqueue(slot.command?.name ?? 'replies', () => {
      this.assemblingCount--;
      this.assemble(slot, pieces);
    });
  }

  private deliver(reply: Reply): void {
    if (isError(reply)) this.client.stats.onError(errorPrefix(reply));
    const slot = new ReplySlot(this, undefined, this.batch);
    slot.reply = reply;
    this.readyBytes += replyBytes(reply);
    this.slots = appended(this.slots, slot);
  }

  private refuse(error: CommandError): Reply {
    const { transaction } = this.client;
    if (transaction !== undefined) transaction.isBroken = true;
    return errorReply(error.message);
  }

  async awaitPauseChange(): Promise<boolean> {
    if (this.isClosing || this.inputEnded) return false;
    this.shared.inProgress--;
    this.input.resume();
    await new Promise<void>((resolve) => (this.client.resumePaused = this.client.node.pause.onceChanged(resolve)));
    this.client.resumePaused = undefined;
    this.input.pause();
    this.shared.inProgress++;
    return true;
  }

  /** @param batch The batch that has a new reply. */
  private flushSoon(batch = this.batch): void {
    if (this.slots[0]?.reply === undefined || this.isFlushDue) return;
    if (this.inFlight === 0) this.flush();
    else if (batch.pendingCount === 0 || this.readyBytes >= FLUSH_THRESHOLD_BYTES) this.resumeLater();
    else if (!this.isFlushScheduled) {
      this.isFlushScheduled = true;
      this.shared.scheduleFlush(this);
    }
  }

  /** Flushes replies that have waited long enough for the rest of their batch. */
  flushScheduled(): void {
    this.isFlushScheduled = false;
    this.resumeLater();
  }

  private resumeLater(): void {
    if (this.isFlushDue) return;
    this.isFlushDue = true;
    this.shared.flushLater(this);
  }

  private maybeClose(): void {
    if (this.isOrphaned) return this.disconnect();
    if (this.inFlight > 0 || this.socket.destroyed || this.socket.writableEnded) return;
    this.flush();
    this.socket.end();
    // Further input is discarded, because closing with unread input would reset the connection and lose the last reply.
    this.input.discard();
    const linger = (): void => {
      const timer = setTimeout(() => this.socket.destroy(), LINGER_MS).unref();
      // The timer would keep the state of a closed connection alive.
      this.socket.once('close', () => clearTimeout(timer));
    };
    // A client that has ended its own pipeline may read the replies as late as it likes.
    if (this.inputEnded || this.client.isQuitting) this.socket.once('finish', linger);
    else linger();
  }

  private onClosed(): void {
    this.isClosing = true;
    this.cancelWait();
    this.input.discard();
    this.client.memory.onClosed();
    this.accountOutput();
    if (this.client.isSubscribed) this.client.listening.removeAll();
    this.client.stopTracking();
    this.flush();
    if (this.inFlight > 0) this.client.departed.add(this.client);
    this.shared.onClosed(this);
  }
}
