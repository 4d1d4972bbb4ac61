/** Holds a connection's state for a request that it has started. */
import type { Claim } from '../../service/working-memory.js';
import { EMPTY_BYTES, copyText } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { finished, ITEMS_PER_SLICE } from '../../base/paced.js';
import { NO_ITEMS } from '../../base/short-lists.js';
import { keyIn } from '../../protocol/databases.js';
import type { RedisClient } from '../client/redis-client.js';
import type { Command } from '../definition/command.js';
import { CommandRequest } from '../exec/command-request.js';
import { joined } from '../resp/large-replies.js';
import { errorPrefix, isError, isPinned, type Reply } from '../resp/replies.js';
import { extractKeys } from '../spec/key-arguments.js';

interface ReplySlotOwner {
  readonly client: RedisClient;
  onReply(slot: ReplySlot, reply: Reply): void;
}

/**
 * The requests that a client has sent together. Their replies are written together, even if several nodes produce them,
 * because a socket write costs more than a request. A slow request does not hold up the others.
 */
export interface Batch {
  pendingCount: number;
}

const MAX_LOGGED_BYTES = 128;
const NO_ARGS: readonly Buffer[] = [];

/** A started command and the slot for its reply. */
export class ReplySlot extends CommandRequest {
  /** When the command arrived, or stopped being blocked or paused. */
  startedAtMs = this.client.askedAtMs;
  /** The command as it was sent, until it is answered, and its database. */
  words: readonly Buffer[] = NO_ARGS;
  database = 0;
  reply: Reply | undefined;
  /** The number of commands that it stands for. If there are several, the prefixes of their errors precede the reply. */
  count = 1;
  errorCodes: readonly string[] | undefined;
  /** Whether the client wants no reply. */
  isSuppressed = false;
  /** Called when the reply has been written. */
  onSent: ((reply: Reply) => void) | undefined;
  /** Whether no later command may overtake this one. */
  isBarrier = false;
  /** Whether it was admitted while no CLIENT PAUSE was in effect. */
  precedesPause = false;
  /** The claim for its arguments, if they are large. */
  input: Claim | undefined;
  readonly batch: Batch;
  private readonly connection: ReplySlotOwner;

  constructor(connection: ReplySlot['connection'], command: Command | undefined, batch: Batch) {
    super(connection.client, command);
    this.connection = connection;
    this.batch = batch;
  }

  /** Adds the answered command to the statistics and, if it was slow, to the slow log. */
  record(reply: Reply): void {
    const { command, words } = this;
    const { stats, node, authContext, name } = this.client;
    const codes = this.errorCodes ?? (isError(reply) ? [errorPrefix(reply)] : NO_ITEMS);
    const ms = stats.onDone(command?.name ?? '', this.startedAtMs, codes.length, this.count);
    const { slowRequests } = node.service.activity;
    this.words = NO_ARGS;
    for (let i = 0; i < codes.length; i++) stats.onError(codes[i]!);
    if (ms < slowRequests.thresholdMs || command === undefined) return;
    const [key] = extractKeys(command, words.slice(1, ITEMS_PER_SLICE));
    slowRequests.add({
      atMs: Date.now(),
      ms,
      type: command.name,
      key:
        key === undefined
          ? EMPTY_BYTES
          : keyIn(this.database, key.length > MAX_LOGGED_BYTES ? key.subarray(0, MAX_LOGGED_BYTES) : key),
      code: codes[0] ?? 'OK',
      from: authContext.address,
      clientName: name.length > MAX_LOGGED_BYTES ? copyText(name.slice(0, MAX_LOGGED_BYTES)) : name,
    });
  }

  /** Copies a reply that would keep a whole segment for a few bytes while it waits for an earlier one (I120 d). */
  unpin(): void {
    const { reply = null } = this;
    if (isPinned(reply) && reply.value.segments !== undefined && reply.value.bytes <= LIMITS.largeValueBytes)
      this.reply = finished(joined(reply.value));
  }

  releaseInput(): void {
    if (this.input !== undefined) this.client.node.service.memory.release(this.input);
    this.input = undefined;
  }

  protected complete(reply: Reply): void {
    this.connection.onReply(this, reply);
  }
}
