/**
 * Runs clients of one list on arbitrary nodes; some push, and others block for elements. Their pushes and pops must be
 * linearizable, up to a final pop that finds nothing, so no element is lost or delivered twice. After all faults have
 * healed, every client that is still blocked must be in the wait queue on the list's primary, the list must be empty,
 * and new elements must go to these clients in arrival order (I24).
 *
 * The pushing clients also set keys with short TTLs, each only once. At most one `expired` event may be published for
 * each (I25).
 */
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { Prng } from '../../../src/base/prng.js';
import { ALWAYS } from '../../../src/protocol/requests.js';
import { primaryOfKey } from '../../../src/service/topology.js';
import type { AttemptOutcome } from '../../../src/service/waiting/blocked-wait.js';
import { checkLinearizability } from '../../checker/check.js';
import { HistoryRecorder } from '../../checker/recorder.js';
import { pause } from '../administrator.js';
import type { SimProcess } from '../sim-process.js';
import type { World } from '../world.js';
import { QueueLink, MAX_DELAY_MS } from './queue-link.js';
import { type QueueInput, queueModel, type QueueResult } from './queue-model.js';
import { QUEUE, QueueNode } from './queue-node.js';

const PUSHERS = 2;
const LATE_WORKERS = 3;
const MAX_THINK_MS = 600;
const CHECK_INTERVAL_MS = 100;
const MAX_CHECKER_STEPS = 100_000;

interface Waiting {
  readonly client: string;
  readonly node: QueueNode;
  readonly sinceMs: number;
  /**
   * When the client last found nothing. It is Infinity while the client handles a wake-up, which a hanging request may
   * prolong for seconds.
   */
  readonly wakeFinishedMs: number;
}

export class QueueClients {
  /** What the end of the run still waits for, or undefined. */
  problem: string | undefined;
  private readonly world: World;
  private readonly prng: Prng;
  private readonly nodes = new WeakMap<SimProcess, QueueNode>();
  private readonly history = new HistoryRecorder<QueueInput, QueueResult>();
  /** The blocked clients, in the order in which they started waiting. */
  private readonly waiting = new Set<Waiting>();
  private readonly expired = new Set<string>();
  /** The number of clients that have not finished. */
  private activeCount = 0;
  private numbers = 0;
  private isStopped = false;

  constructor(world: World, prng: Prng) {
    this.world = world;
    this.prng = prng;
  }

  start(): void {
    this.world.processListeners.push((proc) => this.onProcess(proc));
    for (let i = 0; i < PUSHERS; i++) void this.repeat((node) => this.produce(`pusher ${i}`, node));
    for (let i = 0; i < this.world.parameters.workload.queueWorkers; i++)
      void this.repeat((node) => this.consume(`worker ${i}`, node));
  }

  private onProcess(proc: SimProcess): void {
    const { time, network } = this.world;
    const links = new Map<string, QueueLink>();
    const linkTo = (address: string): QueueLink | undefined => {
      if (links.get(address)?.isOver === false) return links.get(address);
      const to = this.nodeAt(address);
      if (to === undefined || !network.connects(proc.host, to.host)) return undefined;
      return links.set(address, new QueueLink({ time, network, from, to, prng: this.prng })).get(address);
    };
    const from = new QueueNode(proc, linkTo);
    this.nodes.set(proc, from);
    proc.watch.listen('x', ({ key }) => this.onExpired(toLatin1(key), proc.host));
  }

  /** Called when everything is healed. No client starts anything, and the blocked ones are served. */
  async finish(): Promise<void> {
    const { world, waiting } = this;
    this.isStopped = true;
    await this.until('queue clients are waiting for a reply', () => this.activeCount === waiting.size);
    await this.until('the cluster is not fully redundant', () => world.mode.divergence() === undefined);
    await this.serveAll();
    // An order needs several blocked clients, and few runs end with them.
    for (let i = 0; i < LATE_WORKERS; i++) {
      await this.until('no node accepts a queue client', (node) => {
        void this.consume(`late worker ${i}`, node);
        return true;
      });
    }
    await this.serveAll();
    const { verdict } = checkLinearizability(queueModel, this.history.operations(), {
      maxStepsPerKey: MAX_CHECKER_STEPS,
    });
    if (verdict === 'violation') world.invariants.fail('pushes and pops are linearizable', 'see the trace');
    else if (verdict !== 'undecided') world.reach.count('queues found linearizable');
    this.problem = undefined;
  }

  /** Serves the blocked clients one by one, and leaves the list empty. */
  private async serveAll(): Promise<void> {
    while (this.waiting.size > 0) {
      await this.until('I24: a blocked client is not queued at the primary of its key', () => this.areAllQueued());
      await this.untilPopped();
      await this.serveOne();
    }
    await this.until('the queue does not drain', async (node) => {
      return (await this.perform('the last', node, { type: 'pop' })) === null;
    });
  }

  private async serveOne(): Promise<void> {
    const { world, waiting } = this;
    const [first] = waiting;
    if (first === undefined) return;
    const [count, startedAtMs] = [waiting.size, world.time.nowMs];
    // Clients that started waiting at the same time may be served in any order.
    const oldest = [...waiting].filter(({ sinceMs }) => sinceMs === first.sinceMs);
    // A client that is slow to handle its wake-up is skipped, with all clients of its node, until the wait queue hears
    // from it.
    let isQuiescent =
      this.areAllQueued() && [...waiting].every(({ wakeFinishedMs }) => wakeFinishedMs + MAX_DELAY_MS < startedAtMs);
    const unsubscribes = [...waiting].map(({ node }) => node.proc.topology.listen(() => (isQuiescent = false)));
    await this.push('the last', first.node);
    await this.untilPopped();
    for (const each of unsubscribes) each();
    // A client that takes a second is skipped.
    if (!isQuiescent || waiting.size === count || world.time.nowMs - startedAtMs > 900) return;
    const isStarved = oldest.every((one) => waiting.has(one));
    if (isStarved) world.invariants.fail('I24: who has waited longest is served', `not ${first.client}`);
    else if (count > oldest.length) world.reach.count('waits served in their order');
  }

  private untilPopped(): Promise<void> {
    return this.until('I24: an element is available while a client waits', async (node) => {
      return this.waiting.size === 0 || (await node.hasElements()) === false;
    });
  }

  private areAllQueued(): boolean {
    return [...this.waiting].every(({ node }) => {
      const leader = this.nodeAt(primaryOfKey(node.proc.topology.current, QUEUE));
      return leader?.proc.watch.consumersOf(QUEUE) === this.waiting.size;
    });
  }

  private async until(problem: string, holds: (node: QueueNode) => boolean | Promise<boolean>): Promise<void> {
    this.problem = problem;
    for (let isMet = false; !isMet; await pause(this.world, CHECK_INTERVAL_MS)) {
      const node = this.someNode();
      isMet = node !== undefined && (await holds(node));
    }
  }

  private async repeat(work: (node: QueueNode) => Promise<void>): Promise<void> {
    this.activeCount++;
    while (!this.isStopped) {
      const node = this.someNode();
      if (node !== undefined) await work(node);
      await pause(this.world, this.prng.between(1, MAX_THINK_MS));
    }
    this.activeCount--;
  }

  /** No element is pushed while the list has one, because that would wake a forgotten client. */
  private async produce(client: string, node: QueueNode): Promise<void> {
    if ((await node.hasElements()) !== false) return;
    await Promise.all(Array.from({ length: this.prng.between(1, 2) }, () => this.push(client, node)));
    const key = fromLatin1(`brief ${++this.numbers}`);
    const lifetime = { type: 'ttl', ttlMs: this.prng.between(1, MAX_THINK_MS) } as const;
    await node.ask({ type: 'set', key, value: key, lifetime, condition: ALWAYS, returnOld: false });
  }

  private async consume(client: string, node: QueueNode): Promise<void> {
    const take = async (isPresent: boolean): Promise<AttemptOutcome<boolean>> => {
      const hasElements = isPresent || (await node.hasElements());
      if (hasElements !== true) return hasElements === false ? 'nothing' : 'unsure';
      const popped = await this.perform(client, node, { type: 'pop' });
      if (popped instanceof DcacheError) return popped.outcome === 'unknown' ? { result: false } : 'unsure';
      return popped === null ? 'nothing' : { result: true };
    };
    const waiting = { client, node, sinceMs: 0, wakeFinishedMs: 0 };
    const tryAfterWake = async (_key: Uint8Array, isPresent: boolean): Promise<AttemptOutcome<boolean>> => {
      waiting.wakeFinishedMs = Infinity;
      const found = await take(isPresent);
      if (found !== 'unsure') waiting.wakeFinishedMs = this.world.time.nowMs;
      return found;
    };
    const leader = (): string => primaryOfKey(node.proc.topology.current, QUEUE);
    const before = leader();
    const isServed = await node.run(() => {
      waiting.sinceMs = this.world.time.nowMs;
      // One worker behaves like the client of an earlier release.
      const reserves = client === 'worker 1' ? undefined : 'pop';
      const wait = node.waits.begin({
        keys: [QUEUE],
        kind: 'list',
        sinceMs: waiting.sinceMs,
        reserves,
        take: tryAfterWake,
      });
      this.waiting.add(waiting);
      if (this.prng.chance(1, 4)) {
        node.thread.after(this.prng.between(1, MAX_THINK_MS), () => {
          if (!this.isStopped) wait.stop(false);
        });
      }
      return wait.outcome;
    });
    this.waiting.delete(waiting);
    if (isServed === true && before !== '' && before !== leader())
      this.world.reach.count('waits served after a take-over');
  }

  private async push(client: string, node: QueueNode): Promise<void> {
    await this.perform(client, node, { type: 'push', element: `e${++this.numbers}` });
  }

  private async perform(client: string, node: QueueNode, input: QueueInput): Promise<QueueResult | DcacheError> {
    const { time, trace } = this.world;
    const call = this.history.invoke(client, { key: 'queue', input }, time.nowMs);
    trace.record(time.nowMs, client, queueModel.describe(input, undefined), node.host, call.id);
    const result = await (input.type === 'push' ? node.command('rpush', input.element) : node.command('blpop', '0'));
    trace.record(time.nowMs, client, 'returns', call.id, result instanceof DcacheError ? result.code : String(result));
    if (!(result instanceof DcacheError)) call.done(result, time.nowMs);
    else if (result.outcome === 'unknown') call.unknown(time.nowMs);
    else call.notDone(time.nowMs);
    return result;
  }

  private onExpired(key: string, host: string): void {
    if (!key.startsWith('brief ')) return;
    if (this.expired.has(key))
      this.world.invariants.fail('I25: an event is published at most once', `${key}, by ${host}`);
    this.expired.add(key);
    this.world.reach.count('ends of keys told');
  }

  private someNode(): QueueNode | undefined {
    const { proc } = this.prng.pick(this.world.nodes);
    return proc?.alive === true ? this.nodes.get(proc) : undefined;
  }

  private nodeAt(address: string): QueueNode | undefined {
    const proc = this.world.nodes.find(({ clientAddress }) => clientAddress === address)?.proc;
    return proc?.alive === true ? this.nodes.get(proc) : undefined;
  }
}
