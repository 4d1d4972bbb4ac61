/**
 * Runs cross-partition transactions through any cluster failure. Each one increments a counter on every node, so the
 * counters must always be equal, and their value is the transaction's position in the serial order.
 */
import { expect } from 'vitest';
import { METRICS } from '../../../src/base/metrics.js';
import { type Decoded, lastReply, scalarsOf } from '../../support/redis-replies.js';
import { RedisSocket } from '../../support/redis-socket.js';
import { primaryOf, untilRedundant } from '../ecc-scenario.js';
import type { Scenario } from '../harness.js';
import { rest } from './pace.js';

const PAUSE_MS = 10;
const UNKNOWN = '-ERR outcome unknown';
const COMMITS = new RegExp(`^${METRICS.transactions.name}\\{[^}]*kind="write"[^}]*\\} (\\d+)$`, 'm');
/** The number of transactions that count as progress. */
const PROGRESS = 5;

export class Transactions {
  /** The error replies to transactions that were not applied. */
  readonly refusals: string[] = [];
  private readonly scenario: Scenario;
  private readonly keys: readonly string[];
  private readonly lanes: readonly Promise<void>[];
  private readonly violations: string[] = [];
  /** The counter values of the acknowledged transactions. */
  private readonly positions = new Set<number>();
  private highest = 0;
  private unknown = 0;
  private isStopped = false;

  private constructor(scenario: Scenario, keys: readonly string[]) {
    this.scenario = scenario;
    this.keys = keys;
    this.lanes = scenario.founders.map((id, lane) => this.run(id, lane));
  }

  /** Starts one client for each founder. They run until `settle`, or until no node is left. */
  static async start(scenario: Scenario): Promise<Transactions> {
    const report = await untilRedundant(scenario);
    const names = Array.from({ length: 1_000 }, (_, i) => `counter:${i}`);
    const keys = scenario.founders.flatMap((id) => names.find((key) => primaryOf(report, key) === id) ?? []);
    expect(keys).toHaveLength(scenario.founders.length);
    return new Transactions(scenario, keys);
  }

  get acknowledged(): number {
    return this.positions.size;
  }

  async untilAcknowledged(): Promise<void> {
    const goal = this.acknowledged + PROGRESS;
    await this.scenario.until('more transactions are acknowledged', () => {
      expect(this.violations).toEqual([]);
      return this.acknowledged >= goal;
    });
  }

  /** Waits until the metrics of each node show that it has coordinated more two-phase commits. */
  async untilCoordinatedBy(...ids: string[]): Promise<void> {
    const untilMore = async (id: string): Promise<void> => {
      const goal = (await this.commitsOf(id)) + PROGRESS;
      await this.scenario.until(`${id} coordinates transactions`, async () => (await this.commitsOf(id)) >= goal);
    };
    await Promise.all([this.untilAcknowledged(), ...ids.map(untilMore)]);
  }

  /**
   * Stops the clients, and commits one more transaction, which shows that no lock is left. Fails if any transaction was
   * applied in part or twice, lost after its acknowledgement, or applied despite a refusal. It may be called again.
   */
  async settle(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.lanes);
    await this.scenario.until('a last transaction commits', () => this.increment('n1', 0));
    expect(this.violations).toEqual([]);
    expect(this.highest).toBeLessThanOrEqual(this.acknowledged + this.unknown);
  }

  private async commitsOf(id: string): Promise<number> {
    const response = await fetch(`http://${this.scenario.planOf(id).http}/metrics`);
    return Number(COMMITS.exec(await response.text())?.[1] ?? 0);
  }

  private async run(id: string, lane: number): Promise<void> {
    for (let i = lane; !this.isStopped && this.scenario.pids.length > 0; i++) {
      const askedAtMs = performance.now();
      await this.increment(id, i % this.keys.length);
      await rest(PAUSE_MS, askedAtMs);
    }
  }

  /**
   * Returns whether the transaction was acknowledged.
   * @param first The index of its first key, whose primary is the coordinator.
   */
  private async increment(id: string, first: number): Promise<boolean> {
    const keys = [...this.keys.slice(first), ...this.keys.slice(0, first)];
    const before = this.highest;
    const reply = await execute(
      this.scenario.planOf(id).redis,
      keys.map((key) => `INCR ${key}`),
    );
    if (reply === undefined) return false;
    if (typeof reply === 'string') {
      if (reply.startsWith(UNKNOWN)) this.unknown++;
      else this.refusals.push(reply);
      return false;
    }
    const values = scalarsOf(reply);
    const position = Number(values[0]);
    if (!keys.every((_, i) => values[i] === position)) this.violations.push(`the counters differ: ${values.join()}`);
    else if (position <= before) this.violations.push(`the counters went from ${before} to ${position}`);
    else if (this.positions.has(position)) this.violations.push(`two transactions returned ${position}`);
    this.positions.add(position);
    this.highest = Math.max(this.highest, position);
    return true;
  }
}

/** Returns the reply to EXEC, or undefined if it was not sent. Nothing is sent twice. */
async function execute(address: string, commands: readonly string[]): Promise<Decoded | undefined> {
  const socket = await RedisSocket.open(address).catch(() => undefined);
  if (socket === undefined) return undefined;
  try {
    if ((await lastReply(socket, 'MULTI').catch(() => undefined)) !== 'OK') return undefined;
    return await lastReply(socket, ...commands, 'EXEC').catch(() => UNKNOWN);
  } finally {
    socket.close();
  }
}
