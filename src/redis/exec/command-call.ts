/**
 * Sends one command to the node that owns its keys, which executes it atomically (executor.ts). If it is too large for
 * one step, it is sent again as a staged batch.
 */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { fromLatin1 } from '../../base/bytes.js';
import type { Script } from '../../core/store/requests.js';
import type { Ask } from '../../service/ask.js';
import type { QueuedCommand, RedisClient } from '../client/redis-client.js';
import type { Command } from '../definition/command.js';
import { checkElementSizes } from '../definition/element-size.js';
import { SingleCommand } from '../executor/single-command.js';
import { retryCommandAtFullStore, runInSteps } from '../fallback/index.js';
import type { AccessKind } from '../ordering/write-order.js';
import {
  type CommandList,
  type CommandReplies,
  decodeReplies,
  encodeCommands,
  type WatchedKey,
} from '../program/program.js';
import { extractReply, YIELDED } from '../requests/command-reply.js';
import { runDirect } from '../requests/direct-command.js';
import { isStoreFull, isTooLarge, tryOneStep } from '../requests/program-request.js';
import { sendStaged } from '../requests/staged-request.js';
import { argumentBytes, estimateElements, needsStaging } from '../requests/unit-size.js';
import type { Protocol, Reply } from '../resp/replies.js';
import type { BatchedCall } from './command-batch.js';

export function kindOf({ flags, group }: Command): AccessKind {
  if (!flags.includes('write')) return 'read';
  if (group !== 'list' && group !== 'zset' && group !== 'stream') return 'data';
  return flags.includes('denyoom') ? 'push' : 'pop';
}

/** Returns whether a direct command may be too large for one step. One on a string handles a value of any size. */
export function isFieldCommand({ group }: Command): boolean {
  return group === 'hash' || group === 'set';
}

const NOT_WATCHED: readonly WatchedKey[] = [];

/** One command on its way to the node that owns its keys. */
export class CommandCall implements BatchedCall {
  readonly keys: readonly Uint8Array[];
  readonly usesOneKey: boolean;
  readonly kind: AccessKind;
  readonly words: number;
  readonly bytes: number;
  readonly isStaged: boolean;
  direct: QueuedCommand | undefined;
  readonly client: RedisClient;
  readonly protocol: Protocol;
  readonly command: Command;
  readonly args: readonly Buffer[];
  private readonly yields: readonly Buffer[] | undefined;
  private encoded: Script | undefined;

  constructor(
    client: RedisClient,
    command: Command,
    args: readonly Buffer[],
    keys: readonly Uint8Array[],
    yields: readonly Buffer[] | undefined,
    protocol = client.protocol,
  ) {
    this.client = client;
    this.protocol = protocol;
    this.command = command;
    this.args = args;
    this.keys = keys;
    this.yields = yields;
    this.usesOneKey = keys.length === 1;
    this.kind = kindOf(command);
    this.words = args.length;
    this.bytes = argumentBytes(args);
    this.isStaged = needsStaging(client, {
      items: keys.length,
      elements: estimateElements(command, args),
      bytes: this.bytes,
    });
    this.direct = command.isDirect === true ? { command, args } : undefined;
  }

  private get list(): CommandList {
    const { command, args, yields, protocol } = this;
    const name: readonly Uint8Array[] = [fromLatin1(command.name)];
    return { watched: NOT_WATCHED, yields, commands: [name.concat(args)], protocol };
  }

  script(): Script {
    return (this.encoded ??= { program: encodeCommands(this.list), readsOnly: this.kind === 'read' });
  }

  asSingle(): SingleCommand | undefined {
    const isPlain = this.usesOneKey && this.yields === undefined && this.direct === undefined;
    return isPlain ? new SingleCommand(this.command, this.args, this.protocol) : undefined;
  }

  replyOf(encodedReply: Uint8Array): Reply {
    return this.replyFor(decodeReplies(encodedReply));
  }

  /** @param isStaged Skips the attempt in one step. */
  async runUnbatched(ask: Ask, isStaged: boolean = this.isStaged): Promise<Reply> {
    const { client, command, args, keys } = this;
    const { features } = client.node.service;
    // Each pass over a million arguments takes tens of milliseconds, and several have preceded this one.
    if (this.isStaged) await nextIteration();
    checkElementSizes(command, args, features.largeElements);
    if (!features.stagedBatches) return this.withoutStaging(ask);
    try {
      const reply = isStaged ? undefined : await this.tryOneStep(ask);
      return reply !== undefined
        ? reply
        : this.replyOf(await sendStaged(client, ask, keys, this.list, this.kind === 'read'));
    } catch (error) {
      if (!isStoreFull(error)) throw error;
      return retryCommandAtFullStore(client, { command, args }, () => this.withoutStaging(ask), error);
    }
  }

  /** Returns undefined, without any effect, if the command is too large for one step. */
  protected async tryOneStep(ask: Ask): Promise<Reply | undefined> {
    if (this.direct === undefined) {
      const encodedReply = await tryOneStep(ask, this.keys, this.script());
      return encodedReply && this.replyOf(encodedReply);
    }
    try {
      return await runDirect({ execute: ask }, this.command, this.args);
    } catch (error) {
      if (isTooLarge(error) && isFieldCommand(this.command)) return undefined;
      throw error;
    }
  }

  /** Runs the command in an older cluster, or at a full store. */
  protected withoutStaging(ask: Ask): Promise<Reply> {
    return runInSteps(this, ask);
  }

  replyFor(replies: CommandReplies): Reply {
    return replies === 'changed' && this.yields !== undefined ? YIELDED : extractReply(replies);
  }
}
