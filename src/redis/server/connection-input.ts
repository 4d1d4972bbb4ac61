/**
 * Reads and parses the requests of one Redis connection, and accounts for their memory. A large value is read only when
 * the node has memory for it.
 */
import type { Socket } from 'node:net';
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { AwaitedClient } from '../../service/working-memory.js';
import { copyInto } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import { ReadAhead } from '../../net/link/read-ahead.js';
import type { SocketReader } from '../../net/link/socket-reads.js';
import { UNCLAIMED_BYTES } from '../client/connection-memory.js';
import { DISCONNECTED, type RedisClient } from '../client/redis-client.js';
import { copyQueued } from '../commands/transactions/transaction-commands.js';
import { errorReply, type Reply } from '../resp/replies.js';
import { ProtocolError, type RedisRequest, RequestParser } from '../resp/request-parser.js';
import type { Batch, ReplySlot } from './reply-slot.js';

const TOO_MUCH_BEHIND = errorReply(
  'OOM too much input waits behind this blocked command; give it a connection of its own',
);
/** A socket's buffers are empty after this many reads, so a client that still delivers input is connected. */
const MAX_CONFIRMING_READS = 64;

/** `peek` parses no further chunk for a request that already has this size, because its memory must be claimed first. */
const MAX_PEEKED_BYTES = 2 * LIMITS.borrowedValueBytes;

interface InputOwner extends AwaitedClient {
  readonly client: RedisClient;
  readonly isClosing: boolean;
  readonly hasLargeReads: boolean;
  readonly output: { readonly slots: readonly ReplySlot[] };
  /** Called when there may be a further request. */
  advance(): void;
  onProtocolError(error: ProtocolError): void;
}

export class ConnectionInput implements SocketReader {
  readonly parser: RequestParser;
  /** Pauses the socket, and holds what arrives meanwhile. */
  readonly readAhead: ReadAhead;
  /** The batch of the most recent read. */
  batch: Batch = { pendingCount: 0 };
  /** The number of commands since the connection was last idle. A transaction counts as one. */
  pipelineLength = 0;
  hasEnded = false;
  waitsForMemory = false;
  /** What `peek` has parsed, from `peekedAt` on. Callers only read it. It is empty once all of it has been taken. */
  peeked: readonly (RedisRequest | ProtocolError)[] = NO_ITEMS;
  private peekedAt = 0;
  private readonly connection: InputOwner;
  private readonly client: RedisClient;
  private readonly socket: Socket;
  private isConfirming = false;
  private wasEndHidden = false;

  constructor(connection: InputOwner, socket: Socket) {
    const client = (this.client = connection.client);
    this.connection = connection;
    this.socket = socket;
    this.parser = new RequestParser('client', client.node.service.memory.buffers);
    this.readAhead = new ReadAhead({
      source: socket,
      isByteStream: true,
      memory: client.node.service.memory,
      client: connection,
      authContext: client.authContext,
      logger: client.logger,
      isOutputBlocked: () => socket.writableNeedDrain,
      mustSeeEnd: () => this.isConfirming || client.wait !== undefined,
      wantsEnd: () => connection.hasLargeReads,
      onEndHidden: () => {
        this.wasEndHidden = true;
        client.wait?.stop(TOO_MUCH_BEHIND);
      },
    });
  }

  /** Copies the bytes out of the inbox, because arguments are views of them for as long as their requests run. */
  onInbox(inbox: Buffer, count: number): void {
    try {
      if (count > LIMITS.borrowedValueBytes && !this.readAhead.isPaused && this.parser.expectsValues) {
        // The parser copies each argument instead.
        this.receive(inbox.subarray(0, count), true);
        if (!this.connection.isClosing) this.parser.endBorrowing();
        return;
      }
      const bytes = Buffer.allocUnsafe(count);
      copyInto(bytes, 0, inbox, 0, count);
      this.receive(bytes, false);
    } catch (error) {
      this.onUnreadable(error);
    }
  }

  onBytes(bytes: Buffer): void {
    try {
      this.receive(bytes, false);
    } catch (error) {
      this.onUnreadable(error);
    }
  }

  private onUnreadable(error: unknown): void {
    this.connection.onProtocolError(this.asProtocolError(error));
    this.connection.advance();
  }

  private receive(bytes: Buffer, isBorrowed: boolean): void {
    if (this.connection.isClosing) return;
    this.client.stats.inputBytes += bytes.length;
    const isIdle = this.connection.output.slots.length === 0 && !this.hasBytes;
    if (isIdle && this.client.transaction === undefined) this.pipelineLength = 0;
    if (this.readAhead.isPaused) return this.readAhead.add(bytes);
    this.parse(bytes, isBorrowed);
    this.connection.advance();
  }

  get hasBytes(): boolean {
    return this.parser.heldBytes + this.readAhead.bytes + this.peeked.length > 0;
  }

  /** Passes the oldest chunk that was read ahead to the parser. Returns false if none may be parsed now. */
  tryParseAhead(): boolean {
    const chunk = this.waitsForMemory ? undefined : this.readAhead.take();
    if (chunk !== undefined) this.parse(chunk);
    return chunk !== undefined;
  }

  private parse(bytes: Buffer, isBorrowed = false): void {
    try {
      this.parser.push(bytes, isBorrowed);
    } catch (error) {
      this.connection.onProtocolError(this.asProtocolError(error));
    }
    if (this.batch.pendingCount > 0) this.batch = { pendingCount: 0 };
  }

  /** Returns the request that `nextRequest` would return after `skipped` others, if it has arrived and is valid. */
  peek(skipped: number): RedisRequest | undefined {
    const at = this.peekedAt + skipped;
    while (at >= this.peeked.length && !(this.peeked.at(-1) instanceof ProtocolError)) {
      const parsed = this.tryParse();
      if (parsed !== undefined) this.peeked = appended(this.peeked, parsed);
      else if (this.parser.heldBytes > MAX_PEEKED_BYTES || this.readAhead.bytes === 0 || !this.tryParseAhead()) break;
    }
    const found = this.peeked[at];
    return found instanceof ProtocolError ? undefined : found;
  }

  /** Consumes requests that `peek` has returned. */
  skip(count: number): void {
    this.peekedAt += count;
    // A connection may keep peeking ahead, so consumed requests are dropped once they are the majority.
    if (2 * this.peekedAt < this.peeked.length) return;
    this.peeked = this.peekedAt < this.peeked.length ? this.peeked.slice(this.peekedAt) : NO_ITEMS;
    this.peekedAt = 0;
  }

  private tryParse(): RedisRequest | ProtocolError | undefined {
    try {
      return this.parser.next();
    } catch (error) {
      return this.asProtocolError(error);
    }
  }

  /** After an internal error too, the client gets its earlier replies and then an error, and the connection closes. */
  private asProtocolError(error: unknown): ProtocolError {
    if (error instanceof ProtocolError) return error;
    return new ProtocolError(this.client.node.service.errors.failureOf(error, false).message);
  }

  private takePeeked(): RedisRequest | undefined {
    const next = this.peeked[this.peekedAt];
    this.skip(1);
    if (next instanceof ProtocolError) throw next;
    return next;
  }

  nextRequest(): RedisRequest | undefined {
    try {
      const request = this.peeked.length > 0 ? this.takePeeked() : this.parser.next();
      if (request !== undefined) return request;
      if (this.parser.heldBytes > LIMITS.maxClientMessageBytes && this.client.authContext.needsLogin)
        throw new ProtocolError('too big request before authentication');
      this.account();
      return undefined;
    } catch (error) {
      this.connection.onProtocolError(this.asProtocolError(error));
      return undefined;
    }
  }

  /** Claims memory for an incomplete request or transaction, and stops reading until it is granted. */
  private account(): void {
    const { parser, client } = this;
    if (client.transaction !== undefined) copyQueued(client.transaction);
    client.memory.onBuffered(parser.heldBytes, this.socket.writableLength);
    const bytes = parser.heldBytes + (client.transaction?.bytes ?? 0);
    if (bytes <= UNCLAIMED_BYTES) return client.memory.releaseInput();
    this.waitsForMemory = !client.memory.onInput(bytes, parser.missingBytes, () => {
      this.waitsForMemory = false;
      this.connection.advance();
    });
    if (this.waitsForMemory) this.readAhead.pause();
  }

  /** Waits for the earlier requests, and reads what has arrived. Resolves with a refusal if the input may have ended. */
  async confirmOpen(): Promise<Reply | undefined> {
    await this.client.requests.runAsBarrier(() => Promise.resolve());
    this.isConfirming = true;
    this.wasEndHidden = false;
    this.readAhead.onOutput();
    // The event loop polls the socket between two immediates, but not always before the first.
    await nextIteration();
    for (let reads = 0, bytes = -1; bytes !== this.socket.bytesRead && reads < MAX_CONFIRMING_READS; reads++) {
      bytes = this.socket.bytesRead;
      await nextIteration();
    }
    this.isConfirming = false;
    this.readAhead.onOutput();
    if (this.hasEnded || this.connection.isClosing || this.socket.destroyed) return DISCONNECTED;
    return this.wasEndHidden ? TOO_MUCH_BEHIND : undefined;
  }
}
