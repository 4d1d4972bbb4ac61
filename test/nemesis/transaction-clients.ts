/** Runs multi-key transactions, scripts and JSON updates at each node's plain Redis port for the duration of a round. */
import { setTimeout as pause } from 'node:timers/promises';
import { Transfers } from './transfers.js';
import { Redis, ReplyError } from 'ioredis';
import type { Prng } from '../../src/base/prng.js';
import { APPEND_SCRIPT, AppendHistory, type AppendTransaction, commandsOf } from '../checker/append-history.js';
import { errorOfReply } from '../support/redis-errors.js';
import { Documents } from './documents.js';
import { VerdictError } from './verdict.js';

const THINK_MS = 20;
const RECONNECT_MS = 200;
const COMMAND_TIMEOUT_MS = 10_000;

export class TransactionClients {
  readonly documents: Documents;
  private readonly endpoints: readonly string[];
  private readonly prng: Prng;
  private readonly history: AppendHistory;
  private readonly transfers: Transfers;
  private readonly open = new Map<string, Redis>();
  private readonly lanes: readonly Promise<void>[];
  private isStopped = false;

  constructor(endpoints: readonly string[], prefix: string, prng: Prng) {
    this.endpoints = endpoints;
    this.prng = prng;
    this.history = new AppendHistory(prefix);
    this.transfers = new Transfers(prefix, prng);
    this.documents = new Documents(prefix, prng);
    this.lanes = endpoints.map(async (address) => {
      while (!this.isStopped) {
        if (prng.chance(1, 2)) await this.attempt(address, (client) => this.documents.update(client));
        if (this.isStopped) return;
        const isDone = prng.chance(1, 3)
          ? await this.attempt(address, (client) => this.transfers.transfer(client))
          : await this.perform(address, this.history.beginRandom(prng));
        await pause(isDone ? prng.below(THINK_MS) : RECONNECT_MS);
      }
    });
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    for (const client of this.open.values()) client.disconnect();
    this.open.clear();
    await Promise.all(this.lanes);
  }

  /**
   * Reads every key once more, and returns the number of acknowledged transactions.
   * @throws Finding
   */
  async verify(boundMs: number): Promise<number> {
    const { history, transfers, documents, prng, endpoints } = this;
    const deadlineMs = performance.now() + boundMs;
    // Only a read that follows the first sight of a transaction with an unknown outcome must show the rest of it.
    for (const key of [...history.writtenKeys, ...history.writtenKeys]) {
      while (!(await this.perform(prng.pick(endpoints), history.begin([key], [])))) {
        if (performance.now() > deadlineMs)
          throw new VerdictError('stuck', `the key ${key} of a transaction stays locked`);
        await pause(RECONNECT_MS);
      }
    }
    const settle = (client: Redis): Promise<void> => transfers.settle(client).then(() => documents.audit(client));
    while (endpoints.length > 0 && !(await this.attempt(prng.pick(endpoints), settle))) {
      if (performance.now() > deadlineMs) throw new VerdictError('stuck', 'a lock or an intent is left');
      await pause(RECONNECT_MS);
    }
    if (transfers.wrongBalances !== undefined)
      throw new VerdictError('violation', `balances do not add up: ${transfers.wrongBalances.join(', ')}`);
    if (documents.anomaly !== undefined) throw new VerdictError('violation', documents.anomaly);
    const anomaly = history.findAnomaly();
    if (anomaly !== undefined)
      throw new VerdictError('violation', `transactions are not strictly serializable: ${anomaly}`);
    return transfers.done + history.transactions.filter(({ outcome }) => outcome === 'done').length;
  }

  /** Returns whether the transaction has been acknowledged. */
  private async perform(address: string, transaction: AppendTransaction): Promise<boolean> {
    const onNotDone = (): void => void (transaction.outcome = 'not-done');
    const work = async (client: Redis): Promise<void> => {
      const replies = await this.send(client, transaction);
      if (replies === undefined) onNotDone();
      else this.history.onDone(transaction, replies);
    };
    return (await this.attempt(address, work, onNotDone)) && transaction.outcome === 'done';
  }

  /** Returns whether `work` has succeeded. Nothing is sent twice: a failure ends the connection. */
  private async attempt(
    address: string,
    work: (client: Redis) => Promise<void>,
    onNotDone?: () => void,
  ): Promise<boolean> {
    const options = { retryStrategy: () => null, enableReadyCheck: false, commandTimeout: COMMAND_TIMEOUT_MS };
    // A connection error also fails the command in flight.
    const client = this.open.get(address) ?? new Redis(`redis://${address}`, options).on('error', () => undefined);
    this.open.set(address, client);
    try {
      await work(client);
      return true;
    } catch (error) {
      if (error instanceof Error && error instanceof ReplyError && errorOfReply(error.message).outcome === 'not-done')
        onNotDone?.();
      client.disconnect();
      this.open.delete(address);
      return false;
    }
  }

  /** Returns undefined if a watched key has changed. */
  private async send(client: Redis, transaction: AppendTransaction): Promise<readonly unknown[] | undefined> {
    const commands = commandsOf(transaction);
    const keys = [...transaction.reads, ...transaction.writes];
    if (commands.every(([name]) => name === 'get')) return client.mget(keys);
    if (this.prng.chance(1, 3))
      return (await client.eval(
        APPEND_SCRIPT,
        keys.length,
        ...keys,
        ...commands.map((words) => words.join('|')),
      )) as unknown[];
    if (this.prng.chance(1, 2)) await client.watch(keys);
    return (await client.multi(commands).exec())?.map(([error, reply]) => {
      if (error !== null) throw error;
      return reply;
    });
  }
}
