/** Runs one workload in one cluster, and gives it clients, loops and random numbers of its own. */
import type { Prng } from '../../../src/base/prng.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import { pause } from '../administrator.js';
import { outcomeOf, type RedisClientOptions, SimRedisClient } from '../redis/redis-client.js';
import { StoreClient } from '../store-client.js';
import type { World } from '../world.js';
import type { Check, Workload } from './workload.js';

const POLL_MS = 100;
/** A node holds a command through a failover, so most clients wait longer than one takes. */
const REDIS_TIMEOUTS_MS = [500, 3_000, 12_000];

export class WorkloadRun {
  readonly world: World;
  readonly prng: Prng;
  /** Whether all faults have healed, so that the loops end. */
  isHealed = false;
  /** What the end of the run still waits for. It is undefined once the check has finished. */
  problem: string | undefined = 'it has not finished';
  private readonly workload: Workload;
  private readonly loops: Promise<void>[] = [];
  private check: Check | undefined;
  private heal: (() => Promise<void>) | undefined;

  constructor(world: World, workload: Workload, prng: Prng) {
    this.world = world;
    this.workload = workload;
    this.prng = prng;
  }

  get name(): string {
    return this.workload.name;
  }

  start(): void {
    this.check = this.workload.start(this);
  }

  async finish(): Promise<void> {
    this.isHealed = true;
    await this.heal?.().catch(this.onDefect);
    this.problem = 'a request waits for its reply';
    await Promise.all(this.loops);
    this.problem = 'its check has not finished';
    await this.check?.().catch(this.onDefect);
    this.problem = undefined;
  }

  /** Ends the workload's own faults with the others, before its loops have ended. */
  whenHealed(heal: () => Promise<void>): void {
    this.heal = heal;
  }

  readonly fail = (invariant: string, details: string): void => this.world.invariants.fail(invariant, details);

  /**
   * Repeats `step` until the faults heal, with a pause before each.
   * @param maxPauseMs By default the clients of a run with many workloads are slower, so that it costs about the same.
   */
  loop(step: () => Promise<unknown>, maxPauseMs = this.thinkMs): void {
    const { world } = this;
    const repeat = async (): Promise<void> => {
      for (let left = world.parameters.workload.maxOperations; left > 0; left--) {
        do await pause(world, this.prng.between(1, maxPauseMs));
        while (world.areClientsIdle);
        if (this.isHealed) return;
        await step();
      }
    };
    this.loops.push(repeat().catch(this.onDefect));
  }

  pause(ms: number): Promise<void> {
    return pause(this.world, ms);
  }

  get thinkMs(): number {
    const { maxThinkMs, names } = this.world.parameters.workload;
    return Math.max(4, maxThinkMs) * names.length;
  }

  /** Polls until `holds`. If that outlasts the time for recovery, the run fails with `problem`. */
  async until(problem: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    for (this.problem = problem; !(await holds());) await pause(this.world, POLL_MS);
  }

  /** Sends commands that may be repeated until all of them are executed, and returns their replies. */
  async insist(client: SimRedisClient, pipeline: readonly Words[]): Promise<readonly string[]> {
    let replies: readonly string[] = [];
    await this.until(`${pipeline[0]?.slice(0, 2).join(' ')} is not executed`, async () => {
      replies = await client.send(pipeline);
      return replies.every((reply) => outcomeOf(reply) === 'done');
    });
    return replies;
  }

  storeClient(): StoreClient {
    return new StoreClient(this.world, this.someHost(), this.prng.fork());
  }

  redisClient(options: Partial<RedisClientOptions> = {}): SimRedisClient {
    const timeoutMs = this.prng.pick(REDIS_TIMEOUTS_MS);
    return new SimRedisClient(this.world, this.prng.fork(), { host: this.someHost(), timeoutMs, ...options });
  }

  private readonly onDefect = (error: unknown): void => this.world.onDefect(this.name, error);

  /** Network partitions divide these hosts too. */
  private someHost(): string {
    return `c${this.prng.between(1, Math.max(1, this.world.parameters.workload.clients))}`;
  }
}
