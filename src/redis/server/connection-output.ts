/**
 * Writes the replies of one Redis connection in request order, with the push messages between them, and accounts for
 * what the client has not read.
 */
import type { Socket } from 'node:net';
import type { AwaitedClient } from '../../service/working-memory.js';
import { LIMITS } from '../../base/limits.js';
import { clientWork } from '../../base/scheduling/scheduler.js';
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { destroyIfReset } from '../../net/link/socket-writes.js';
import type { RedisClient } from '../client/redis-client.js';
import { ReplyTurns } from '../client/reply-turns.js';
import { isUnansweredWrite } from '../client/running-writes.js';
import { failureReply } from '../definition/error-replies.js';
import { commandFailure, containedFailure } from '../exec/command-request.js';
import { writeReply } from '../resp/encode-reply.js';
import { LARGE_BYTES } from '../resp/large-replies.js';
import { type Opening, openingOf, writeOpenedReply } from '../resp/opened-replies.js';
import { errorPrefix, isError, type Pieces, releaseRedisReply, type Reply, replyBytes } from '../resp/replies.js';
import type { ReplyBuffer } from '../resp/reply-buffer.js';
import type { ConnectionInput } from './connection-input.js';
import { PushQueue } from './push-queue.js';
import { ReplySlot } from './reply-slot.js';

/** The number of requests that a client may have in flight before the size of its replies is known. */
const INITIAL_IN_FLIGHT = 128;

export interface SharedOutputState {
  readonly output: ReplyBuffer;
  /** The number of requests in flight across all connections. */
  inProgress: number;
  /** Calls the connection's `flushAndResume` at the end of this event-loop iteration. */
  flushLater(connection: OutputOwner): void;
  /** Calls `flushScheduled` after a few milliseconds. */
  scheduleFlush(output: ConnectionOutput): void;
}

export interface OutputOwner extends AwaitedClient {
  readonly client: RedisClient;
  readonly input: ConnectionInput;
  readonly inFlight: number;
  onReply(slot: ReplySlot, reply: Reply): void;
  flushAndResume(): void;
  disconnect(): void;
  readonly onInternalError: (error: unknown) => void;
  guard(step: () => void): void;
  countInProgress(change: number): void;
}

export class ConnectionOutput {
  /** The reply slots in request order. */
  slots: readonly ReplySlot[] = NO_ITEMS;
  /** The total size of the replies that wait for an earlier one. */
  readyBytes = 0;
  /**
   * The recent reply size, or a guess before the first reply. It determines how many requests may start before the
   * client has read their replies.
   */
  typicalReplyBytes = LIMITS.maxRedisUnsentBytes / INITIAL_IN_FLIGHT;
  /** The bytes of the replies that have bypassed the socket's counters. */
  directBytes = 0;
  /** Undefined until the first large reply. */
  replyTurns: ReplyTurns | undefined;
  readonly connection: OutputOwner;
  private readonly client: RedisClient;
  private readonly input: ConnectionInput;
  private readonly socket: Socket;
  private readonly shared: SharedOutputState;
  private readonly pushes = new PushQueue();
  /** The number of large replies that wait to have their next piece built. */
  private assemblingCount = 0;
  /** The first byte of the next reply, if `probe` has sent it. */
  private opening: Opening | undefined;
  private isFlushDue = false;
  private isFlushScheduled = false;
  private stopWatchingPause: (() => void) | undefined;

  constructor(connection: OutputOwner, socket: Socket, shared: SharedOutputState) {
    this.connection = connection;
    this.client = connection.client;
    this.input = connection.input;
    this.socket = socket;
    this.shared = shared;
  }

  /** The bytes of the replies that exist and have not been sent. */
  get bytes(): number {
    return this.socket.writableLength + this.readyBytes;
  }

  /** Queues a reply that belongs to no command. */
  deliver(reply: Reply): void {
    if (isError(reply)) this.client.stats.onError(errorPrefix(reply));
    const slot = new ReplySlot(this.connection, undefined, this.input.batch);
    slot.reply = reply;
    this.readyBytes += replyBytes(reply);
    this.slots = appended(this.slots, slot);
  }

  /** Sends the replies that are ready, up to the first that is not. */
  flush(): void {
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
    let replies = 0;
    let bytes: number;
    try {
      for (const slot of done) {
        replies += slot.count;
        this.write(slot);
      }
      bytes = output.flushTo(socket);
    } catch (error) {
      // Other connections share the buffer.
      output.truncate(0);
      return this.connection.onInternalError(error);
    }
    this.directBytes += output.directBytes;
    this.account();
    this.client.stats.outputBytes += bytes;
    this.typicalReplyBytes = Math.max(bytes / replies, this.typicalReplyBytes * 0.9);
    for (const { reply = null, onSent } of done) onSent?.(reply);
  }

  /** Buffers a reply, or an error if it cannot be encoded (I163). */
  private write({ reply = null, protocol, isSuppressed, count, command }: ReplySlot): void {
    if (isSuppressed) return releaseRedisReply(reply);
    const { output } = this.shared;
    const { totalBytes } = output;
    const { opening } = this;
    this.opening = undefined;
    try {
      if (opening === undefined) writeReply(output, reply, protocol);
      else writeOpenedReply(output, reply, protocol, opening);
    } catch (error) {
      output.truncate(totalBytes);
      releaseRedisReply(reply);
      const failure = failureReply(containedFailure(this.client, command, error), true);
      if (opening !== undefined) writeOpenedReply(output, failure, protocol, opening);
      else for (let i = 0; i < count; i++) writeReply(output, failure, protocol);
    }
  }

  /** Makes the socket fail if its client has hung up (hang-up-watch.ts). */
  probe(mayOpenReply: boolean): void {
    const { socket, client, input } = this;
    input.readAhead.onOutput();
    if (input.hasEnded) this.flush();
    // A pending write fails by itself.
    if (!socket.writable || socket.writableLength > 0) return;
    const [next] = this.slots;
    // Beside other requests, the next reply may not be that of the large read.
    const isAlone = client.requests.runningCount === 1 && client.tracking === undefined && !client.isSubscribed;
    const isOpenable = input.hasEnded && mayOpenReply && isAlone && this.opening === undefined;
    if (isOpenable && next?.isSuppressed === false) {
      this.opening = openingOf(next.command?.name ?? '', next.protocol);
      if (this.opening !== undefined) socket.write(this.opening);
    }
    destroyIfReset(socket);
  }

  /** @param batch The batch that has a new reply. */
  flushSoon(batch = this.input.batch): void {
    if (this.slots[0]?.reply === undefined || this.isFlushDue) return;
    if (this.connection.inFlight === 0) this.flush();
    else if (batch.pendingCount === 0 || this.readyBytes >= THRESHOLDS.flushedReplyBytes) this.resumeLater();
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

  resumeLater(): void {
    if (this.isFlushDue) return;
    this.isFlushDue = true;
    this.shared.flushLater(this.connection);
  }

  /**
   * Queues a push message behind the replies to earlier requests, except that of a blocked command, which may wait
   * forever.
   */
  push(bytes: Uint8Array | (() => void), isUrgent = false): void {
    const { slots, client, pushes } = this;
    // The message would land within a reply, on a connection that is about to close.
    if (this.opening !== undefined) return;
    if (typeof bytes === 'function') return pushes.defer(bytes);
    if (!isUrgent) pushes.runDeferred();
    if (isUrgent || slots.length === (client.wait === undefined ? 0 : 1)) pushes.add(bytes);
    else {
      this.deliver({ type: 'encoded', bytes });
      if (client.wait !== undefined) this.releaseQueuedPushes();
      if (!pushes.tryHold(bytes.length)) this.connection.disconnect();
    }
    if (isUrgent || pushes.isFull) this.sendPushed(isUrgent);
    else this.resumeLater();
  }

  private sendPushed(isUrgent = false): void {
    if (!isUrgent) this.pushes.runDeferred();
    this.client.stats.outputBytes += this.pushes.flushTo(this.socket);
    if (this.socket.writableNeedDrain) this.client.memory.onUnreadMessages(this.socket.writableLength);
    if (this.client.memory.output !== undefined || this.input.readAhead.isPaused) this.account();
  }

  /**
   * Lets push messages overtake the blocked command. No request was started after it, so everything behind it is a push
   * message.
   */
  releaseQueuedPushes(): void {
    const { slots } = this;
    const at = slots.findLastIndex(({ reply }) => reply === undefined);
    if (at >= 0) this.slots = [...slots.toSpliced(at, 1), slots[at]!];
    if (slots.length > 1) this.resumeLater();
  }

  /** Builds one piece of a large reply, and yields to other clients before the next. */
  assemble(slot: ReplySlot, pieces: Pieces): void {
    let next: IteratorResult<undefined, Reply>;
    try {
      next = pieces.next();
    } catch (error) {
      return this.connection.onReply(slot, commandFailure(this.client, slot.command, error));
    }
    if (next.done === true) return this.connection.onReply(slot, next.value);
    this.assemblingCount++;
    clientWork.enqueue(slot.command?.name ?? 'replies', () => {
      this.assemblingCount--;
      this.connection.guard(() => this.assemble(slot, pieces));
    });
  }

  get isFull(): boolean {
    const bytes = this.bytes + this.assemblingCount * LARGE_BYTES;
    return bytes >= LIMITS.maxRedisUnsentBytes;
  }

  /** Replies behind an unanswered request do not count, because that request may be waiting for memory. */
  private get unreadBytes(): number {
    const { socket, slots } = this;
    return socket.destroyed ? 0 : socket.writableLength + (slots[0]?.reply === undefined ? 0 : this.readyBytes);
  }

  account(): void {
    const { socket, client, replyTurns } = this;
    client.memory.onOutput(this.unreadBytes);
    client.memory.onBuffered(this.input.parser.heldBytes, socket.writableLength);
    this.input.readAhead.onOutput();
    if (replyTurns?.hasWaiters !== true) return;
    this.accountInputsBehind();
    replyTurns.advance();
  }

  get turns(): ReplyTurns {
    return (this.replyTurns ??= this.createTurns());
  }

  private createTurns(): ReplyTurns {
    const { requests } = this.client;
    const turns = new ReplyTurns({
      guard: (step) => this.connection.guard(step),
      replyBytes: () => (this.socket.destroyed ? [0, 0] : [this.unreadBytes, this.bytes]),
      nextCommand: () => this.slots.find(({ reply }) => reply === undefined),
      runningCount: () => requests.runningCount,
      isAssembling: () => this.assemblingCount > 0,
      isPaused: () => this.holdsPausedWrites,
      onWait: (waits) => this.onTurnWait(waits),
    });
    requests.onEnded = () => turns.advance();
    return turns;
  }

  private onTurnWait(waits: boolean): void {
    this.connection.countInProgress(waits ? -1 : 1);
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
  accountInputsBehind(): void {
    const isAwaited = this.turns.hasWaiters && this.unreadBytes >= LIMITS.maxRedisUnsentBytes;
    const { memory } = this.client.node.service;
    for (const { input } of this.slots)
      if (input !== undefined) memory.awaitClient(input, isAwaited ? this.connection : undefined);
  }

  get holdsPausedWrites(): boolean {
    const { node, requests } = this.client;
    if (node.pause.mode === undefined || requests.isCancelled) return false;
    return this.slots.some((slot) => slot.precedesPause && isUnansweredWrite(slot));
  }
}
