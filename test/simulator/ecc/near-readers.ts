/**
 * Simulates clients with a near cache, whose reads are part of the history (I30). Their clocks run at either extreme of
 * the allowed drift. They are paused for a while, and then read before they poll their links. Links hang, and break at
 * one end before the other.
 */
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import type { Prng } from '../../../src/base/prng.js';
import { Copies, type Copy, type Lease } from '../../../src/client/near/copies.js';
import { Holding } from '../../../src/client/near/holding.js';
import type { GetReply } from '../../../src/protocol/replies.js';
import { NEAR_LEASE_MS } from '../../../src/service/near/messages.js';
import { NearSession } from '../../../src/service/near/near-session.js';
import { primaryOfKey } from '../../../src/service/topology.js';
import type { SimPlane } from '../sim-mode.js';
import type { SimProcess } from '../sim-process.js';
import { historyKeys } from '../history-operations.js';
import type { World } from '../world.js';

/** The keys that clients write. */
const MAX_KEYS = 12;
const MAX_THINK_MS = 20;
const MAX_DELAY_MS = 4;

export class NearReader {
  private readonly world: World;
  private readonly host: string;
  private readonly prng: Prng;
  private readonly copies: Copies;
  private readonly clockRate: number;
  private readonly links = new Map<SimProcess, { readonly holding: Holding; readonly cut: () => void }>();
  private readonly grantedBy = new WeakMap<Lease, SimProcess>();
  private renewedAtMs = 0;
  /** The link hangs in that direction until then, while the client keeps reading. */
  private readonly hangsUntilMs = { there: 0, back: 0 };
  private isStopped = false;

  constructor(world: World, number: number, prng: Prng) {
    this.world = world;
    this.host = `near${number}`;
    this.prng = prng;
    this.copies = new Copies(prng.pick([1_000, 6_000, 1_000_000]));
    this.clockRate = 1 + (prng.pick([-1, -1, 1]) * world.parameters.faults.driftPercent) / 100;
  }

  start(): void {
    this.world.time.after(this.prng.between(1, MAX_THINK_MS), () => {
      if (this.isStopped) return;
      this.work();
      this.start();
    });
  }

  stop(): void {
    this.isStopped = true;
  }

  private readonly nowMs = (): number => this.world.time.nowMs * this.clockRate;

  private work(): void {
    const { prng, world, links } = this;
    const names = historyKeys(world.parameters.workload).slice(0, MAX_KEYS);
    const missing = names.filter((name) => !this.readNear(name));
    if (missing.length > 0) this.fetch(prng.pick(missing));
    if (this.nowMs() - this.renewedAtMs > NEAR_LEASE_MS / 3) {
      this.renewedAtMs = this.nowMs();
      for (const { holding } of links.values()) holding.renew(0);
    }
    if (prng.chance(1, 80))
      this.hangsUntilMs[prng.pick(['there', 'back', 'back'] as const)] =
        world.time.nowMs + prng.between(1, 2 * NEAR_LEASE_MS);
    if (links.size > 0 && prng.chance(1, 100)) prng.pick([...links.values()]).cut();
  }

  private readNear(key: string): boolean {
    const { history, time, trace, reach } = this.world;
    const copy = this.copies.find(key, this.nowMs());
    if (copy === undefined) return false;
    const { text: value, version } = copy;
    this.checkAgainstNodes(copy);
    trace.record(time.nowMs, this.host, 'reads near', key, version);
    const call = history.invoke(this.host, { key, input: { type: 'get' } }, time.nowMs);
    call.done({ type: 'get', value, version }, time.nowMs);
    reach.count('reads answered near');
    return true;
  }

  /**
   * The history reveals a stale copy only if some client has just read from a node, so this reads from all nodes, in
   * zero time.
   */
  private checkAgainstNodes({ name, version, lease }: Copy): void {
    for (const { proc } of this.world.nodes) {
      if (proc?.alive !== true || proc.dataThread.paused) continue;
      const found = tryFastGet(proc.plane, fromLatin1(name));
      if (found === undefined || (found.version === version && proc === this.grantedBy.get(lease))) continue;
      const details = `${this.host} holds ${name} at version ${version}, ${proc.host} answers ${found.version}`;
      this.world.invariants.fail('I30: only who has promised a copy answers for its key, and the same', details);
    }
  }

  private fetch(key: string): void {
    const { nodes, history, time } = this.world;
    const bytes = fromLatin1(key);
    const topology = this.prng.pick(nodes).proc?.topology.current;
    const address = topology && primaryOfKey(topology, bytes);
    const proc = nodes.find(({ clientAddress }) => clientAddress === address)?.proc;
    if (proc?.alive !== true) return;
    const call = history.invoke(this.host, { key, input: { type: 'get' } }, time.nowMs);
    (this.links.get(proc)?.holding ?? this.linkTo(proc)).read(key, bytes, (found) => {
      const lease = this.copies.find(key, -Infinity)?.lease;
      if (lease !== undefined && !this.grantedBy.has(lease)) this.grantedBy.set(lease, proc);
      if (found === undefined) call.notDone(time.nowMs);
      else call.done({ type: 'get', value: found.value && toLatin1(found.value), version: found.version }, time.nowMs);
    });
  }

  private linkTo(proc: SimProcess): Holding {
    const { prng, world } = this;
    const { time } = world;
    const { plane, dataThread: thread } = proc;
    let isCut = false;
    const newDirection = (direction: 'there' | 'back'): ((task: () => void) => void) => {
      let lastMs = 0;
      return (task) => {
        lastMs = Math.max(lastMs, this.hangsUntilMs[direction], time.nowMs + prng.between(1, MAX_DELAY_MS));
        time.at(lastMs, () => {
          if (!isCut) task();
        });
      };
    };
    const [outbound, inbound] = [newDirection('there'), newDirection('back')];
    const holding = new Holding(
      this.copies,
      (message) => outbound(() => thread.post(() => session.onMessage(message))),
      this.nowMs,
    );
    const session: NearSession = new NearSession({
      read: (key) => tryFastGet(plane, key),
      holdable: (key) => plane.holdable?.(key),
      whenSettled: (key, then) => plane.whenSettled?.(key, then) === true,
      send: (message) => {
        if (message.type === 'late') world.reach.count('near reads put off');
        if (message.type === 'recall') world.reach.count('copies recalled');
        inbound(() => holding.onMessage(message));
      },
      scheduler: thread,
      metrics: NULL_METRICS,
    });
    const cut = (): void => {
      if (isCut) return;
      isCut = true;
      thread.after(prng.between(1, MAX_THINK_MS), () => session.onClosed());
      time.after(prng.between(1, 2 * NEAR_LEASE_MS), () => {
        holding.close();
        this.links.delete(proc);
      });
    };
    thread.onExit(cut);
    this.links.set(proc, { holding, cut });
    return holding;
  }
}

function tryFastGet(plane: SimPlane, key: Uint8Array): GetReply | undefined {
  const reply = plane.tryFastRead?.({ type: 'get', key });
  return reply?.type === 'get' ? reply : undefined;
}
