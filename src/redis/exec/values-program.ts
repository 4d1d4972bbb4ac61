/** Answers an MGET, or a transaction of GETs and MGETs, at the node that was asked if its values are known there. */
import { LIMITS } from '../../base/limits.js';
import { mapPaced, type Paced } from '../../base/paced.js';
import { inSlices } from '../../base/scheduling/slices.js';
import { NO_ITEMS } from '../../base/short-lists.js';
import type { FoundValue } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import { WRONG_TYPE } from '../definition/command.js';
import { withLookups } from '../program/lookup-report.js';
import { type CommandList, encodeReplies, LazyProgram, textOf } from '../program/program.js';
import { toEncodedReply } from '../resp/encode-reply.js';
import { encodeReplyPaced } from '../resp/large-replies.js';
import { errorReply, type Reply } from '../resp/replies.js';
import { gatherValues, type Value } from './gather-values.js';

/** An upper bound on the encoding of a command list without its commands, of a command's name, and of a key's length. */
const [ENVELOPE_BYTES, NAME_BYTES, PREFIX_BYTES] = [56, 8, 3];

/** An optimistic read (I96) answers it without encoding or running it. */
export class ValuesProgram extends LazyProgram {
  readonly decoded: CommandList<Buffer>;
  readonly readsOnly = true;
  readonly bytes: number;
  /** The arguments of all its commands. */
  private readonly keys: readonly Uint8Array[];
  /** What an optimistic read has found, if that was too much for one step. */
  private found: FoundValue[] | undefined;

  constructor(decoded: CommandList<Buffer>, keys: readonly Uint8Array[], keyBytes: number) {
    super();
    this.decoded = decoded;
    this.keys = keys;
    this.bytes = ENVELOPE_BYTES + NAME_BYTES * decoded.commands.length + keyBytes + PREFIX_BYTES * keys.length;
  }

  replyToValues(found: FoundValue[]): Uint8Array {
    const values: Value[] = [];
    let [bytes, misses] = [0, 0];
    for (const each of found) {
      const value = typeof each === 'string' ? each : each.content;
      if (typeof each !== 'string') bytes += each.bytes;
      if (value === undefined || bytes > LIMITS.maxTransactionBytes) {
        this.found = found;
        return encodeReplies('tooLarge');
      }
      if (value === 'missing') misses++;
      values.push(value);
    }
    const { commands, protocol } = this.decoded;
    let at = 0;
    const replies = commands.map((words) =>
      toEncodedReply(
        isGet(words) ? getReply(values[at++]!) : values.slice(at, (at += words.length - 1)).map(itemOf),
        protocol,
      ),
    );
    return withLookups(encodeReplies(replies), { hits: values.length - misses, misses, undeclared: NO_ITEMS });
  }

  /** Returns the replies of a program that is too large for one step, or undefined if it has to be staged. */
  async gather(client: RedisClient, ask: Ask): Promise<readonly Reply[] | undefined> {
    const values = await gatherValues(client, ask, this.keys, this.found);
    return values && inSlices(this.repliesTo(client, values));
  }

  private *repliesTo({ node }: RedisClient, values: readonly Value[]): Paced<readonly Reply[]> {
    const { commands, protocol } = this.decoded;
    const replies: Reply[] = [];
    let [at, misses] = [0, 0];
    const counted = (value: Value): Value => {
      if (value === 'missing') misses++;
      return value;
    };
    for (const words of commands) {
      const own = values.slice(at, (at += words.length - 1));
      const reply = isGet(words) ? getReply(counted(own[0]!)) : yield* mapPaced(own, (value) => itemOf(counted(value)));
      replies.push(yield* encodeReplyPaced(reply, protocol));
    }
    node.service.activity.onLookups(values.length - misses, misses);
    return replies;
  }
}

function isGet([name]: readonly Buffer[]): boolean {
  return name !== undefined && textOf(name) === 'get';
}

function getReply(value: Value): Reply {
  return value === 'other-type' ? errorReply(WRONG_TYPE) : itemOf(value);
}

function itemOf(value: Value): Reply {
  return typeof value === 'string' ? null : value;
}
