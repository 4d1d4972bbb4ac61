/**
 * One connection to the Redis port: requests in, replies out in the same order, as many at a time as the client sends together.
 *
 * A client that sends faster than the node works is read more slowly: what is not begun yet waits in its socket. One that takes no replies
 * is not read further. A large value is read when the node has memory for it.
 */
import type { Socket } from 'node:net';
import { copyInto } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { errorFields, type Logger } from '../../base/log.js';
import { readSocket, type SocketReader } from '../../links/socket-reads.js';
import { type Command, CommandError, mustBeBarrier } from '../exec/command.js';
import { comesTooEarly, findCommand, onceCaughtUp } from '../exec/find-command.js';
import type { Holder, InputMemory } from './input-memory.js';
import { inDatabase, inDatabasePaced } from '../exec/key-arguments.js';
import { isLongList, writtenInPieces } from '../resp/large-replies.js';
import { failureReply, isClusterFailure } from '../resp/error-replies.js';
import { ITEMS_A_PIECE, Pace, type Paced } from '../exec/pacing.js';
import { type Batch, ReplySlot } from './reply-slot.js';
import { runByPlan } from '../exec/planned-command.js';
import { HUNG_UP, type RedisClient } from './redis-client.js';
import {
  errorReply,
  errorWord,
  isError,
  isLarge,
  type Pieces,
  releaseRedisReply,
  type Reply,
  type ReplyBuffer,
  replyBytes,
  writeReply,
} from '../resp/replies.js';
import { ProtocolError, RequestParser, type RedisRequest } from '../resp/request-parser.js';
import { Tracking } from '../tracking/tracking.js';
import { enqueue } from '../commands/transaction-commands.js';

/** What the connections of a node share. */
export interface SharedByConnections {
  readonly commands: ReadonlyMap<string, Command>;
  readonly output: ReplyBuffer;
  readonly logger: Logger;
  readonly memory: InputMemory;
  /** Requests under way from all of them. */
  inProgress: number;
  /** Whether one more request of a long pipeline may begin in this turn of the event loop. Else `advance` of that connection is called in the next. */
  hasTimeFor(connection: RedisConnection): boolean;
  /** Calls `advance` of that connection when others have made room. */
  waitForSpace(connection: RedisConnection): void;
  onAnswered(): void;
  /** Calls `flushAndGoOn` of that connection at the end of this turn of the event loop. */
  flushLater(connection: RedisConnection): void;
  /** The same in a few milliseconds. */
  flushInTime(connection: RedisConnection): void;
  onClosed(connection: RedisConnection): void;
}

/** What a connection may hold of a request that is not whole, without asking. */
const FREE_BYTES = 64 * 1024;
/** Requests that a client may have under way before the size of its answers is known. */
const FIRST_REQUESTS = 128;
/** So much does not wait for the rest of its batch. */
const WORTH_A_WRITE_BYTES = 16 * 1024;
/** Requests of so many words together begin whatever others do. */
const FEW_WORDS = 200;
/** Of messages that a client has not taken: at any time, and for a minute. */
const MOST_PUSHED_BYTES = 32 * 1024 * 1024;
const MUCH_PUSHED_BYTES = 8 * 1024 * 1024;
const SLOW_MS = 60_000;
/** After the last answer, until a client that does not leave is cut off. */
const LINGER_MS = 1_000;

export class RedisConnection implements Holder, SocketReader {
  readonly client: RedisClient;
  private readonly socket: Socket;
  private readonly shared: SharedByConnections;
  private readonly parser = new RequestParser();
  /** In the order of their requests. */
  private readonly places: ReplySlot[] = [];
  private unanswered = 0;
  /** Of what was read last. */
  private batch: Batch = { unanswered: 0 };
  /** A command is under way that nothing may overtake. */
  private isHeld = false;
  /** Requests are being begun, further up the stack. */
  private isBeginning = false;
  /** Bytes that an answer has had lately; a guess before the first. So it is known what a client may ask for before it has taken it. */
  private usualReplyBytes = LIMITS.maxRedisBacklogBytes / FIRST_REQUESTS;
  /** Of answers that wait for an earlier one. */
  private readyBytes = 0;
  /** What was not asked for, for the end of the turn. */
  private pushed: Uint8Array[] = [];
  /** Of the same that was put behind replies, since the client had last taken everything. */
  private pushedBehindBytes = 0;
  /** When the client was last found to take what is pushed. */
  private keptUpAtMs = Infinity;
  private isFlushDue = false;
  private isFlushPlanned = false;
  private inputEnded = false;
  /** Nothing more is read. */
  private isEnding = false;
  private holdsMemory = false;
  private waitsForMemory = false;

  constructor(client: RedisClient, socket: Socket, shared: SharedByConnections) {
    this.client = client;
    this.socket = socket;
    this.shared = shared;
    client.push = (bytes) => this.push(bytes);
    client.pushImmediately = (bytes) => {
      this.pushed.push(bytes);
      this.sendPushed();
    };
    client.hangUp = () => this.shutDown();
    client.onWait = (waits) => this.onWait(waits);
    client.cutOff = () => this.cutOff();
    client.run = ({ command, args }) =>
      Promise.resolve(this.run(command, args)).catch((error: unknown) => this.failure(command, error));
    socket.setNoDelay(true);
    readSocket(socket, this);
    socket.on('drain', () => this.advance());
    socket.on('end', () => {
      this.inputEnded = true;
      this.endWait();
      this.advance();
    });
    socket.on('error', (error) => shared.logger.debug(errorFields(error), 'a Redis connection broke'));
    socket.on('close', () => this.onClosed());
  }

  /** Answers what has been begun, begins nothing more, and hangs up: what a client has sent beyond that is not done. */
  shutDown(): void {
    this.isEnding = true;
    this.endWait();
    this.maybeEnd();
  }

  cutOff(): void {
    this.socket.destroy();
  }

  /** There is memory for the rest of its request. */
  readOn(): void {
    this.waitsForMemory = false;
    this.advance();
  }

  /** Begins what can be begun. */
  advance(): void {
    this.isBeginning = true;
    const isHeldUp = !this.beginAll();
    this.isBeginning = false;
    if (isHeldUp) {
      // Whether somebody who waits is still there is known by reading.
      if (this.client.wait === undefined || this.parser.heldBytes > FREE_BYTES) this.socket.pause();
      return;
    }
    this.flushSoon();
    if (this.inputEnded) this.isEnding = true;
    if (this.isEnding) this.maybeEnd();
    else if (!this.waitsForMemory && this.socket.isPaused()) this.socket.resume();
  }

  private onWait(waits: boolean): void {
    this.shared.inProgress += waits ? -1 : 1;
    if (!waits) return void this.socket.pause();
    this.shared.onAnswered();
    this.letPushedPass();
    if (this.isEnding || this.inputEnded) this.endWait();
    else this.socket.resume();
  }

  /** Nothing was begun behind the command that waits: what stands there was pushed, and does not wait with it. */
  private letPushedPass(): void {
    const { places } = this;
    const at = places.findLastIndex(({ reply }) => reply === undefined);
    places.push(...places.splice(at, 1));
    if (places.length > 1) this.goOnLater();
  }

  /** Nothing is taken for whoever is not there, or has to ask another node. */
  private endWait(): void {
    this.client.wait?.stop(HUNG_UP);
  }

  /** False if there is more that may not begin yet. */
  private beginAll(): boolean {
    for (let words = this.parser.heldWords; !this.isEnding && !this.socket.destroyed && !this.waitsForMemory;) {
      const hasTime = words < FEW_WORDS || this.shared.hasTimeFor(this);
      if (!hasTime || !this.mayBegin) {
        this.flushSoon();
        if (!hasTime || !this.mayBegin) return false;
      }
      const request = this.nextRequest();
      if (request === undefined) break;
      words += request.args.length;
      const at = this.places.length;
      this.begin(request);
      if (this.client.silentCommands > 0) this.silence(this.places[at]);
    }
    return true;
  }

  /** That somebody listens, or does no more, is told all the same. */
  private silence(place: ReplySlot | undefined): void {
    this.client.silentCommands--;
    if (place !== undefined) place.isSilent = place.command?.name.endsWith('subscribe') !== true;
  }

  /** At the end of a turn: what is sent may make room for what comes next. */
  flushAndGoOn(): void {
    this.flush();
    if (this.isEnding || this.inputEnded || this.socket.isPaused()) this.advance();
  }

  /** Sends the replies that are ready, up to the first that is not. */
  private flush(): void {
    this.isFlushDue = false;
    if (this.pushed.length > 0) this.sendPushed();
    const { places, socket } = this;
    let ready = 0;
    while (ready < places.length && places[ready]?.reply !== undefined) ready++;
    if (ready === 0) return;
    const done = places.splice(0, ready);
    for (const { reply } of done) this.readyBytes -= replyBytes(reply);
    if (socket.destroyed || !socket.writable) return done.forEach(({ reply }) => releaseRedisReply(reply ?? null));
    if (socket.writableLength === 0) this.pushedBehindBytes = 0;
    const { output } = this.shared;
    for (const { reply = null, protocol, isSilent } of done) {
      if (isSilent) releaseRedisReply(reply);
      else writeReply(output, reply, protocol);
    }
    this.usualReplyBytes = Math.max(output.flushTo(socket) / ready, this.usualReplyBytes * 0.9);
    for (const { reply = null, onSent } of done) onSent?.(reply);
  }

  /** Behind the replies to what was asked before, unless that is a wait: it may last for ever. */
  private push(bytes: Uint8Array): void {
    const { places, client } = this;
    if (places.length === (client.wait === undefined ? 0 : 1)) {
      if (this.pushed.push(bytes) === 1) this.goOnLater();
      return;
    }
    this.tell({ type: 'written', bytes });
    if (client.wait !== undefined) this.letPushedPass();
    this.pushedBehindBytes += bytes.length;
    if (this.pushedBehindBytes > MOST_PUSHED_BYTES) this.cutOff();
    else this.goOnLater();
  }

  /** A client that does not take it in time is cut off, as Redis does. */
  private sendPushed(): void {
    const { pushed, socket } = this;
    const [first] = pushed;
    this.pushed = [];
    if (first === undefined || !socket.writable) return;
    socket.write(pushed.length === 1 ? first : Buffer.concat(pushed));
    const nowMs = performance.now();
    if (socket.writableLength < MUCH_PUSHED_BYTES) this.keptUpAtMs = nowMs;
    const isSlow = nowMs - this.keptUpAtMs > SLOW_MS;
    if (socket.writableLength > MOST_PUSHED_BYTES || isSlow) this.cutOff();
  }

  private get mayBegin(): boolean {
    if (this.isHeld || this.unanswered >= LIMITS.maxRequestsPerRedisConnection) return false;
    const backlog = this.socket.writableLength + this.readyBytes;
    const isBusy = backlog > 0 || this.unanswered > 0;
    if (isBusy && backlog + this.unanswered * this.usualReplyBytes >= LIMITS.maxRedisBacklogBytes) return false;
    if (this.shared.inProgress < LIMITS.maxRedisRequestsInFlight) return true;
    this.shared.waitForSpace(this);
    return false;
  }

  /** Arguments are views of what was read, for as long as their requests take. */
  onInbox(inbox: Buffer, count: number): void {
    const bytes = Buffer.allocUnsafe(count);
    copyInto(bytes, 0, inbox, 0, count);
    this.onBytes(bytes);
  }

  onBytes(bytes: Buffer): void {
    if (this.isEnding) return;
    this.parser.push(bytes);
    this.batch = { unanswered: 0 };
    this.advance();
  }

  private nextRequest(): RedisRequest | undefined {
    try {
      const request = this.parser.next();
      if (request === undefined) this.countHeldBytes();
      return request;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.tell(errorReply(`ERR Protocol error: ${error.message}`));
      this.isEnding = true;
      return undefined;
    }
  }

  /** What is held of a request or a transaction that is not whole counts once it is more than a little. */
  private countHeldBytes(): void {
    const bytes = this.parser.heldBytes + (this.client.transaction?.bytes ?? 0);
    if (bytes > FREE_BYTES) {
      this.holdsMemory = true;
      this.waitsForMemory = !this.shared.memory.hold(this, bytes);
      if (this.waitsForMemory) this.socket.pause();
    } else if (this.holdsMemory) {
      this.holdsMemory = false;
      this.shared.memory.release(this);
    }
  }

  private begin(request: RedisRequest): void {
    const { args } = request;
    const command = findCommand(this.shared.commands, this.client, request);
    if (command === undefined) return void (this.isEnding = true);
    if (command instanceof CommandError) return this.tell(this.refuse(command));
    const place = new ReplySlot(this, command, this.client.protocol, this.batch);
    this.places.push(place);
    place.isBarrier = mustBeBarrier(command, args) || comesTooEarly(this.client, command);
    if (place.isBarrier) this.isHeld = true;
    this.unanswered++;
    place.batch.unanswered++;
    this.shared.inProgress++;
    const { database } = this.client.transaction ?? this.client;
    const reply =
      args.length > ITEMS_A_PIECE
        ? this.runLong(place, command, inDatabasePaced(database, command, args.slice(1)))
        : this.runOrQueue(place, command, inDatabase(database, command, args.slice(1)));
    if (reply === undefined) return;
    if (reply instanceof Promise) {
      reply.then(
        (answer) => answer !== undefined && this.onReply(place, answer),
        (error: unknown) => this.onReply(place, this.failure(command, error)),
      );
    } else this.onReply(place, reply);
    if (this.client.isLeaving) this.isEnding = true;
  }

  /** The command at that place is answered: perhaps at once, perhaps by a store that is in the middle of something. */
  onReply(place: ReplySlot, reply: Reply): void {
    if (isLarge(reply)) return this.putTogether(place, reply.inPieces());
    if (isLongList(reply)) {
      return this.putTogether(place, writtenInPieces(reply, place.isBarrier ? this.client.protocol : place.protocol));
    }
    const hasFailed = isError(reply);
    this.client.stats.onDone(place.command?.name ?? '', place.startedAtMs, hasFailed);
    if (hasFailed) this.client.stats.onError(errorWord(reply));
    if (this.client.node.hangsUp && isClusterFailure(reply)) this.cutOff();
    place.reply = reply;
    this.readyBytes += replyBytes(reply);
    if (place.isBarrier) {
      this.isHeld = false;
      place.protocol = this.client.protocol; // what HELLO answers is in the one that it has chosen
    }
    this.unanswered--;
    place.batch.unanswered--;
    this.shared.inProgress--;
    this.shared.onAnswered();
    if (this.isBeginning) return;
    this.flushSoon(place.batch);
    const mayGoOn = this.unanswered <= LIMITS.maxRequestsPerRedisConnection / 2 && this.socket.isPaused();
    const isOver = this.unanswered === 0 && (this.isEnding || this.inputEnded);
    if (mayGoOn || isOver) this.goOnLater();
  }

  /** A piece of it, and the next one when others have had their turn. */
  private putTogether(place: ReplySlot, pieces: Pieces): void {
    let next: IteratorResult<undefined, Reply>;
    try {
      next = pieces.next();
    } catch (error) {
      return this.onReply(place, this.failure(place.command, error));
    }
    if (next.done === true) this.onReply(place, next.value);
    else setImmediate(() => this.putTogether(place, pieces));
  }

  private tell(reply: Reply): void {
    if (isError(reply)) this.client.stats.onError(errorWord(reply));
    const place = new ReplySlot(this, undefined, this.client.protocol, this.batch);
    place.reply = reply;
    this.readyBytes += replyBytes(reply);
    this.places.push(place);
  }

  private refuse(error: CommandError): Reply {
    const { transaction } = this.client;
    if (transaction !== undefined) transaction.isBroken = true;
    return errorReply(error.message);
  }

  /** Of very many words, so that it goes alone. */
  private async runLong(
    place: ReplySlot,
    command: Command,
    words: Paced<readonly Buffer[]>,
  ): Promise<Reply | undefined> {
    return this.runOrQueue(place, command, await new Pace().through(words));
  }

  /** Undefined: the place will hear of it. */
  private runOrQueue(place: ReplySlot, command: Command, args: readonly Buffer[]): Reply | Promise<Reply> | undefined {
    const { transaction, requests, tracking, node } = this.client;
    if (tracking instanceof Tracking) place.onSent = tracking.onCommand(command, args);
    if (transaction !== undefined && !NOT_QUEUED.has(command.name))
      return enqueue(node, transaction, { command, args });
    if (comesTooEarly(this.client, command)) return onceCaughtUp(this.client, () => this.run(command, args));
    if (command.run !== undefined || args.length > ITEMS_A_PIECE) return this.run(command, args);
    try {
      place.plan = command.plan?.(args);
    } catch (error) {
      return this.failure(command, error);
    }
    const { plan } = place;
    const request = plan?.requests[0];
    if (plan === undefined || request === undefined || plan.requests.length > 1) return this.run(command, args);
    requests.ask(request, place);
    return undefined;
  }

  private run(command: Command, args: readonly Buffer[]): Reply | Promise<Reply> {
    try {
      return command.run === undefined
        ? runByPlan(this.client.requests, command, args)
        : command.run(this.client, args);
    } catch (error) {
      return this.failure(command, error);
    }
  }

  failure(command: Command | undefined, error: unknown): Reply {
    const isDefect = !(error instanceof CommandError || error instanceof DcacheError);
    if (isDefect) this.shared.logger.error({ command: command?.name, ...errorFields(error) }, 'a request failed');
    return failureReply(error, command?.flags.includes('write') === true);
  }

  /** @param batch in which there is a new reply */
  private flushSoon(batch = this.batch): void {
    if (this.places[0]?.reply === undefined || this.isFlushDue) return;
    if (this.unanswered === 0) this.flush();
    else if (batch.unanswered === 0 || this.readyBytes >= WORTH_A_WRITE_BYTES) this.goOnLater();
    else if (!this.isFlushPlanned) {
      this.isFlushPlanned = true;
      this.shared.flushInTime(this);
    }
  }

  /** What has been ready for a while has waited long enough. */
  flushPlanned(): void {
    this.isFlushPlanned = false;
    this.goOnLater();
  }

  private goOnLater(): void {
    if (this.isFlushDue) return;
    this.isFlushDue = true;
    this.shared.flushLater(this);
  }

  private maybeEnd(): void {
    if (this.unanswered > 0 || this.socket.destroyed || this.socket.writableEnded) return;
    this.flush();
    this.socket.end();
    // What the client still sends is read and ignored: a connection closed over unread bytes would take the last answer with it.
    this.socket.resume();
    setTimeout(() => this.socket.destroy(), LINGER_MS).unref();
  }

  private onClosed(): void {
    this.isEnding = true;
    this.endWait();
    this.shared.memory.release(this);
    if (this.client.isListening) this.client.listening.removeAll();
    this.client.stopTracking();
    this.flush();
    this.shared.onClosed(this);
  }
}

const NOT_QUEUED = new Set(['multi', 'exec', 'discard', 'watch', 'quit', 'reset']);
