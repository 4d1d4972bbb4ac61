/**
 * Runs clients whose commands, transactions and scripts use keys of any partitions. Their history must be strictly
 * serializable, and every key must be readable again once all faults have healed (docs/internals/transactions.md).
 */
import { assert } from '../../src/base/assert.js';
import { fromLatin1, toLatin1 } from '../../src/base/bytes.js';
import { DcacheError } from '../../src/base/errors.js';
import type { Prng } from '../../src/base/prng.js';
import type { KvReply } from '../../src/protocol/replies.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import type { ScriptedTransaction } from '../../src/protocol/programs.js';
import { decodeReplies, encodeCommands, encodeProgram } from '../../src/redis/program/program.js';
import { encodedReplyOf, requestFor } from '../../src/redis/requests/program-request.js';
import { APPEND_SCRIPT, AppendHistory, type AppendTransaction, commandsOf } from '../checker/append-history.js';
import { decodeReply } from '../support/redis-replies.js';
import { pause } from './administrator.js';
import { maybeStaged } from './as-staged.js';
import { askProcess } from './queues/queue-node.js';
import type { SimProcess } from './sim-process.js';
import type { World } from './world.js';
import type { WasDisturbed } from './disturbances.js';

const MAX_THINK_MS = 120;
const POLL_MS = 100;

export class TransactionClients {
  /** What the end of the run still waits for. */
  problem: string | undefined;
  readonly history = new AppendHistory('log');
  private readonly world: World;
  private readonly prng: Prng;
  private readonly wasDisturbed: WasDisturbed;
  private lanes: readonly Promise<void>[] = [];
  private isStopped = false;

  constructor(world: World, prng: Prng) {
    this.world = world;
    this.prng = prng;
    this.wasDisturbed = world.disturbances.fromNow();
  }

  start(): void {
    this.lanes = Array.from({ length: this.world.parameters.workload.transactionClients }, () => this.work());
  }

  async finish(): Promise<void> {
    const { world, history } = this;
    this.isStopped = true;
    if (history.transactions.length === 0) return;
    this.problem = 'a transaction waits for its reply';
    await Promise.all(this.lanes);
    this.problem = 'a key of a transaction stays locked';
    // A half-applied transaction with an unknown outcome shows only to a read that begins after its other half was seen.
    for (let round = 0; round < 2; round++) {
      await Promise.all(
        history.writtenKeys.map(async (key) => {
          while (!(await this.perform(history.begin([key], [])))) await pause(world, POLL_MS);
        }),
      );
    }
    this.problem = undefined;
    if (this.wasDisturbed('log')) return;
    const anomaly = history.findAnomaly();
    if (anomaly !== undefined) world.invariants.fail('transactions are strictly serializable', anomaly);
    else world.reach.count('transaction histories found serializable');
  }

  private async work(): Promise<void> {
    while (!this.isStopped) {
      await this.perform(this.history.beginRandom(this.prng));
      await pause(this.world, this.prng.between(1, MAX_THINK_MS));
    }
  }

  private perform(transaction: AppendTransaction): Promise<boolean> {
    const { proc } = this.prng.pick(this.world.nodes);
    const request = this.requestOf(transaction);
    return this.send(transaction, proc, this.prng.chance(1, 3) ? maybeStaged(this.world, request) : request);
  }

  /** Returns whether the transaction has been acknowledged. */
  async send(transaction: AppendTransaction, proc: SimProcess | undefined, request: KvRequest): Promise<boolean> {
    const { trace, time } = this.world;
    const reply = proc?.alive === true ? await askProcess(proc, request) : undefined;
    const replies = reply === undefined || reply instanceof DcacheError ? undefined : repliesIn(reply);
    if (replies !== undefined) this.history.onDone(transaction, replies);
    else if (!(reply instanceof DcacheError) || reply.outcome === 'not-done') transaction.outcome = 'not-done';
    trace.record(
      time.nowMs,
      'transactions',
      transaction.outcome,
      transaction.id,
      `${transaction.reads.join()} ${transaction.writes.join()}`,
    );
    return replies !== undefined;
  }

  private requestOf(transaction: AppendTransaction): KvRequest {
    const { reads, writes } = transaction;
    const commands = commandsOf(transaction);
    // The first key decides where the transaction is coordinated.
    const keys = (this.prng.chance(1, 2) ? [...reads, ...writes] : [...writes, ...reads]).map(fromLatin1);
    const [key] = keys;
    const readsOnly = writes.length === 0;
    if (key !== undefined && keys.length === 1 && commands[0]?.[0] === 'get') return { type: 'get', key };
    if (this.prng.chance(2, 3)) return commandsRequest(keys, commands, readsOnly);
    // The script first touches every key, so that a cluster version that refuses them leaves no effect.
    const text = fromLatin1(`redis.call('EXISTS', '${[...reads, ...writes].join("', '")}') ${APPEND_SCRIPT}`);
    const args = commands.map((words) => fromLatin1(words.join('|')));
    const scope = { database: 0, isCluster: false, declared: 1, prefixes: [] };
    return requestFor(keys.slice(0, 1), { program: encodeProgram({ text, args, protocol: 2, scope }), readsOnly });
  }
}

export function commandsRequest(
  keys: readonly Uint8Array[],
  lines: readonly string[][],
  readsOnly: boolean,
): ScriptedTransaction {
  const commands = lines.map((words) => words.map(fromLatin1));
  return requestFor(keys, { program: encodeCommands({ watched: [], commands, protocol: 2 }), readsOnly });
}

export function repliesIn(reply: KvReply): readonly unknown[] {
  if (reply.type === 'get') return [reply.value && toLatin1(reply.value)];
  assert(reply.type === 'transaction' && reply.encodedReply !== undefined, 'a program is answered with replies');
  const replies = decodeReplies(encodedReplyOf(reply));
  assert(typeof replies === 'object', 'a small transaction is executed');
  const text =
    'refused' in replies ? toLatin1(replies.refused) : `*${replies.length}\r\n${replies.map(toLatin1).join('')}`;
  const decoded = decodeReply(text);
  assert(Array.isArray(decoded) && !text.includes('\n-'), text);
  return decoded as readonly unknown[];
}
