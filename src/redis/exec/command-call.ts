/** Sends one command as a program to the node that owns its keys, which executes it atomically (executor/). */
import { yieldIfDue } from '../../base/scheduling/slices.js';
import type { Script } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient, QueuedCommand } from '../client/redis-client.js';
import type { Command } from '../definition/command.js';
import { checkElementSizes } from '../definition/element-size.js';
import { SingleCommand } from '../executor/single-command.js';
import type { AccessKind } from '../ordering/write-order.js';
import {
  decodeReplies,
  type CommandList,
  type CommandReplies,
  encodeCommands,
  type WatchedKey,
} from '../program/program.js';
import { extractReply, YIELDED } from '../requests/command-reply.js';
import { runDirect } from '../requests/direct-command.js';
import { isDirectCall, needsProgram, runDirectTransaction } from '../requests/direct-transaction.js';
import { tryOneStep } from '../requests/program-request.js';
import { sendStaged } from '../requests/staged-request.js';
import { argumentBytes } from '../requests/unit-size.js';
import type { Reply, Protocol } from '../resp/replies.js';
import { escalate, type Tiers } from './atomic-program.js';
import type { BatchedCall } from './command-batch.js';
import { isFieldCommand, type Tier } from './plan-route.js';
import { ValuesProgram } from './values-program.js';

export function kindOf({ flags, group }: Command): AccessKind {
  if (!flags.includes('write')) return 'read';
  if (group !== 'list' && group !== 'zset' && group !== 'stream') return 'data';
  return flags.includes('denyoom') ? 'push' : 'pop';
}

const NOT_WATCHED: readonly WatchedKey[] = [];

export interface CallOptions {
  /** The keys from which it must not take elements that other clients are waiting for. */
  readonly yields?: readonly Buffer[] | undefined;
  /** The protocol at the time of the request, if the connection may have changed it since. */
  readonly protocol?: Protocol;
  /** Replaces the function that follows the route `direct`. */
  readonly runDirect?: typeof runDirect;
}

/** One command on its way to the node that owns its keys. */
export class CommandCall implements BatchedCall, Tiers<Reply> {
  readonly keys: readonly Uint8Array[];
  readonly usesOneKey: boolean;
  readonly kind: AccessKind;
  readonly words: number;
  readonly bytes: number;
  readonly tier: Tier;
  readonly direct: QueuedCommand | undefined;
  readonly client: RedisClient;
  readonly protocol: Protocol;
  readonly command: Command;
  readonly args: readonly Buffer[];
  protected readonly options: CallOptions;
  private encoded: Script | undefined;

  constructor(
    client: RedisClient,
    command: Command,
    args: readonly Buffer[],
    { type, keys }: { readonly type: Tier; readonly keys: readonly Uint8Array[] },
    options: CallOptions = {},
  ) {
    this.client = client;
    this.protocol = options.protocol ?? client.protocol;
    this.command = command;
    this.args = args;
    this.keys = keys;
    this.options = options;
    this.usesOneKey = keys.length === 1;
    this.kind = kindOf(command);
    this.words = args.length;
    this.bytes = argumentBytes(args);
    this.tier = type;
    this.direct = this.isDirect() ? { command, args } : undefined;
  }

  protected isDirect(): boolean {
    return this.command.isDirect === true;
  }

  protected get list(): CommandList<Buffer> {
    const { command, args, options, protocol } = this;
    const name: readonly Buffer[] = [Buffer.from(command.name, 'latin1')];
    return { watched: NOT_WATCHED, yields: options.yields, commands: [name.concat(args)], protocol };
  }

  script(isBatched = false): Script {
    const isPlain = this.usesOneKey && this.options.yields === undefined && this.direct === undefined;
    if (isPlain && isBatched) return new SingleCommand(this.command, this.args, this.protocol);
    return (this.encoded ??= { program: encodeCommands(this.list), readsOnly: this.kind === 'read' });
  }

  replyOf(encodedReply: Uint8Array): Reply {
    return this.replyFor(decodeReplies(encodedReply));
  }

  async runUnbatched(ask: Ask): Promise<Reply> {
    // Each pass over a million arguments takes tens of milliseconds, and several have preceded this one.
    if (this.tier === 'staged') await yieldIfDue();
    checkElementSizes(this.command, this.args);
    return escalate(this, ask, this.tier);
  }

  async oneStep(ask: Ask): Promise<Reply | undefined> {
    if (this.direct === undefined) {
      const encodedReply = await tryOneStep(ask, this.keys, this.script());
      return encodedReply && this.replyOf(encodedReply);
    }
    try {
      return await runDirect({ execute: ask }, this.command, this.args, this.client.node.service.activity);
    } catch (error) {
      if (isFieldCommand(this.command) && needsProgram(error, [this])) return undefined;
      throw error;
    }
  }

  async staged(ask: Ask): Promise<Reply> {
    return this.replyOf(await sendStaged(this.client, ask, this.keys, this.list, this.kind === 'read'));
  }

  replyFor(replies: CommandReplies): Reply {
    return replies === 'changed' && this.options.yields !== undefined ? YIELDED : extractReply(replies);
  }
}

/** MGET, MSET, DEL and the like. */
export class MultiKeyCall extends CommandCall {
  private values: ValuesProgram | undefined;

  /** Only a program spans hash slots, and reads without a log entry in raft mode. */
  protected override isDirect(): boolean {
    const isSmallWrite = this.tier !== 'staged' && this.kind !== 'read' && this.words % this.command.keys[2] === 0;
    return isSmallWrite && isDirectCall(this) && this.client.node.service.areColocated(this.keys);
  }

  override script(isBatched = false): Script {
    return this.asValues() ?? super.script(isBatched);
  }

  override async staged(ask: Ask): Promise<Reply> {
    const replies = await this.asValues()?.gather(this.client, ask);
    return replies === undefined ? super.staged(ask) : (replies[0] ?? null);
  }

  private asValues(): ValuesProgram | undefined {
    const { command, args, bytes } = this;
    // The request names only the storable keys.
    if (command.name !== 'mget' || this.usesOneKey || this.keys.length !== args.length) return undefined;
    return (this.values ??= new ValuesProgram(this.list, args, bytes));
  }

  override async oneStep(ask: Ask): Promise<Reply | undefined> {
    if (this.direct === undefined) return super.oneStep(ask);
    const replies = await runDirectTransaction(ask, [this.direct], [], this.client.node.service.activity);
    return typeof replies === 'object' ? (replies[0] ?? null) : undefined;
  }
}
