/**
 * Injects the faults of the safety phase according to the run's schedule (scenario/fault-parameters.ts). Every fault
 * ends by itself or when everything is healed. Each draws from its own random stream, so it is unaffected by the
 * omission of others.
 */
import { assert } from '../../src/base/assert.js';
import { Prng } from '../../src/base/prng.js';
import { ALL_KILLED, type FaultKind, POWER_CUT, scheduledKindsOf } from './fault-counts.js';
import type { Fault, FaultContext } from './fault-kinds.js';
import { FaultTriggers } from './fault-triggers.js';
import type { SimNode } from './node.js';
import type { ScheduledFault } from './scenario/fault-parameters.js';
import type { World } from './world.js';

/** The other faults have times that the rest of the run depends on. */
const TRIGGERED_FAULTS = [...scheduledKindsOf('raft'), ...scheduledKindsOf('ecc'), POWER_CUT, ALL_KILLED];

export class FaultInjector {
  private readonly world: World;
  private readonly kinds: ReadonlyMap<FaultKind, Fault>;
  private healed = false;

  constructor(world: World) {
    this.world = world;
    this.kinds = new Map(world.mode.faultKinds.map((faultKind) => [faultKind.fault, faultKind]));
  }

  /** Starts injecting faults. */
  start(): void {
    const { parameters, time } = this.world;
    const triggers = new FaultTriggers(this.world);
    for (const scheduled of parameters.schedule) {
      time.at(scheduled.atMs, () => {
        if (!parameters.faults.areTriggered || !TRIGGERED_FAULTS.includes(scheduled.fault)) this.inject(scheduled);
        else if (!triggers.isWaiting)
          triggers.wait(new Prng(~scheduled.seed >>> 0), (victim) => this.inject(scheduled, victim));
      });
    }
  }

  /** Heals all faults permanently. */
  healAll(): void {
    this.healed = true;
    const { world } = this;
    world.trace.record(world.time.nowMs, 'world', 'healed');
    world.areClientsIdle = false;
    world.network.heal();
    world.mode.onHealed();
    for (const node of world.nodes) {
      node.disk.recover();
      node.proc?.resume();
      node.start();
    }
  }

  private inject({ fault, victim: chosen, seed }: ScheduledFault, involved?: SimNode): void {
    if (this.healed) return;
    const { world } = this;
    const faultKind = this.kinds.get(fault);
    assert(faultKind !== undefined, `the mode has a fault "${fault}"`);
    const prng = new Prng(seed);
    const victim = involved ?? (chosen === 'leader' ? world.leader() : world.nodes[chosen]) ?? prng.pick(world.nodes);
    if (!faultKind.inject(this.contextOf(prng), victim)) return;
    world.trace.record(world.time.nowMs, victim.host, 'mishap', fault);
    if (faultKind.counted !== 'when it happens') world.faults.add(fault);
  }

  private contextOf(prng: Prng): FaultContext {
    const { world } = this;
    const healLater = (heal: () => void): void => {
      world.time.after(prng.between(1, world.parameters.faults.maxDurationMs), () => {
        if (!this.healed) heal();
      });
    };
    const startLater = (node: SimNode): void => {
      if (this.healed) node.start();
      else healLater(() => node.start());
    };
    return { world, prng, healLater, startLater };
  }
}
