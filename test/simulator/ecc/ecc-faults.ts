/**
 * Defines the faults of ecc mode: those of Raft mode, within the fault tolerance (loss-oracle.ts), plus faults of data
 * links and of several nodes at the same time.
 */
import type { Prng } from '../../../src/base/prng.js';
import { groupOf, inSyncMember, kOf } from '../../../src/core/cluster/map/cluster-map.js';
import {
  ALL_STOPPED,
  DELAYED_CRASH_FAULTS,
  DEPOSED,
  FAULT_BEYOND_TOLERANCE,
  BENIGN_FAULTS,
  MEMORY_LOSS_FAULTS,
  PARTITION_FAULTS,
  ZONE_CRASHED,
  type FaultKind,
} from '../fault-counts.js';
import { FAULTS, pause, type Fault, type FaultContext } from '../fault-kinds.js';
import type { SimNode } from '../node.js';
import { flipDeltas } from './delta-flips.js';
import { depose } from './deposition.js';
import type { EccMode } from './ecc-mode.js';
import type { EccProcess } from './ecc-process.js';
import { zoneOfHost } from './sim-zones.js';

/** The delay from a flip to the scrub that finds it, unless a rebuild does, and between two scrubs. */
const MAX_UNDETECTED_MS = 2_000;
const SCRUB_RETRY_MS = 300;
const FLIP_ATTEMPTS = 20;
const FLIP_RETRY_MS = 50;
const STOP_RETRY_MS = 50;
const REMOVAL_POLL_MS = 50;
/** The approximate time until new incarnations resume. */
const RESTOP_WINDOW_MS = 1_500;

export function eccFaults(mode: EccMode): readonly Fault[] {
  const known = FAULTS.filter(({ fault }) => mode.faults.includes(fault)).map((faultKind) =>
    withinTolerance(mode, faultKind),
  );
  return [
    ...known,
    ...dataLinkFaults(mode),
    { fault: DEPOSED, counted: 'here', inject: (context, victim) => depose(mode, context, victim) },
    ...flippedBits(mode),
    ...multiNodeFaults(mode),
    allStopped(mode),
    ...mode.powerCuts.faultKinds,
    beyondTolerance(mode),
  ];
}

function withinTolerance({ oracle }: EccMode, faultKind: Fault): Fault {
  const { fault, counted } = faultKind;
  if (BENIGN_FAULTS.includes(fault)) return faultKind;
  if (MEMORY_LOSS_FAULTS.includes(fault)) {
    return {
      ...faultKind,
      inject: (context, victim) => oracle.mayLose([victim]) && faultKind.inject(context, victim),
    };
  }
  if (DELAYED_CRASH_FAULTS.includes(fault)) {
    return {
      fault,
      counted,
      inject: (context, victim) => {
        if (!oracle.mayLose([victim]) || !faultKind.inject(context, victim)) return false;
        oracle.markCrashing(victim);
        return true;
      },
    };
  }
  return {
    fault,
    counted,
    inject: (context, victim) =>
      injectStall(oracle, context, PARTITION_FAULTS.includes(fault) ? context.world.nodes : [victim], (lasting) =>
        faultKind.inject(lasting, victim),
      ),
  };
}

function dataLinkFaults(mode: EccMode): readonly Fault[] {
  const { net, oracle } = mode;
  const cutTemporarily = (context: FaultContext, directions: readonly (readonly [string, string])[]): boolean => {
    for (const [from, to] of directions) net.cut(from, to);
    context.healLater(() => {
      for (const [from, to] of directions) net.restore(from, to);
    });
    return directions.length > 0;
  };
  return [
    {
      fault: 'control links cut',
      counted: 'here',
      inject: (context, victim) => {
        const { network, nodes } = context.world;
        const others = nodes.filter((node) => node !== victim);
        return injectStall(oracle, context, [victim], (lasting) => {
          for (const { host } of others) {
            network.cutControl(victim.host, host);
            network.cutControl(host, victim.host);
          }
          lasting.healLater(() => {
            for (const { host } of others) {
              network.restoreControl(victim.host, host);
              network.restoreControl(host, victim.host);
            }
          });
          return others.length > 0;
        });
      },
    },
    {
      fault: 'data link cut',
      counted: 'here',
      inject: (context, victim) => {
        const other = context.prng.pick(context.world.nodes);
        if (other === victim) return false;
        const both = [
          [victim.host, other.host],
          [other.host, victim.host],
        ] as const;
        const directions = context.prng.chance(1, 2) ? both : [context.prng.pick(both)];
        return injectStall(oracle, context, [victim, other], (lasting) => cutTemporarily(lasting, directions));
      },
    },
    {
      fault: 'data links stalled',
      counted: 'here',
      inject: (context, victim) => {
        const others = context.world.nodes.filter((node) => node !== victim);
        const directions = others.flatMap(({ host }) => [[victim.host, host] as const, [host, victim.host] as const]);
        return injectStall(oracle, context, [victim], (lasting) => cutTemporarily(lasting, directions));
      },
    },
    {
      fault: 'data link reset',
      counted: 'here',
      inject: (context, victim) =>
        injectStall(oracle, context, context.world.nodes, () => {
          return mode.plane(victim.host)?.links.resetOne(context.prng) !== undefined;
        }),
    },
  ];
}

function flippedBits(mode: EccMode): readonly Fault[] {
  const { flips, segmentFlips } = mode;
  return [
    flippedBit(mode, 'bit flipped in a parity shard', (proc, prng) => {
      const flip = flips.flipSome(proc, prng);
      return flip && (() => flips.isUnrepaired(flip));
    }),
    flippedBit(mode, 'bit flipped in a segment', (proc, prng) => {
      const flip = segmentFlips.flipSome(proc, prng);
      return flip && (() => segmentFlips.isUnrepaired(flip));
    }),
    { fault: 'bit flipped in a delta', counted: 'when it happens', inject: (context) => flipDeltas(mode, context) },
  ];
}

/**
 * Flips a bit as soon as some node has data that may be lost. Later the node is scrubbed until it is repaired; until
 * then it counts as one of the m failures.
 * @param flipSome Flips a bit in a node's data, and returns a function that checks whether it is still wrong, or
 * undefined if there is no data.
 */
function flippedBit(
  mode: EccMode,
  fault: FaultKind,
  flipSome: (proc: EccProcess, prng: Prng) => (() => boolean) | undefined,
): Fault {
  const { oracle } = mode;
  return {
    fault,
    counted: 'when it happens',
    inject: ({ world, prng }, chosen) => {
      // After such a loss, every remaining shard counts.
      if (world.parameters.schedule.some(({ fault }) => fault === FAULT_BEYOND_TOLERANCE)) return false;
      // Checkers identify a flipped bit by its memory address, and images would copy it elsewhere.
      if (world.parameters.ecc?.journals !== undefined) return false;
      const flip = (triesLeft: number): void => {
        for (const victim of [chosen, ...world.nodes]) {
          const proc = mode.plane(victim.host)?.proc;
          const isUnrepaired = proc && oracle.mayLose([victim]) ? flipSome(proc, prng) : undefined;
          if (isUnrepaired === undefined) continue;
          world.faults.add(fault);
          const isRight = oracle.markCorrupt(victim);
          const scrub = (): void => {
            if (!isUnrepaired()) return isRight();
            mode.plane(victim.host)?.scrub();
            world.time.after(SCRUB_RETRY_MS, scrub);
          };
          world.time.after(prng.between(1, MAX_UNDETECTED_MS), scrub);
          return;
        }
        if (triesLeft > 0) world.time.after(FLIP_RETRY_MS, () => flip(triesLeft - 1));
      };
      flip(FLIP_ATTEMPTS);
      return true;
    },
  };
}

function multiNodeFaults({ oracle }: EccMode): readonly Fault[] {
  return [
    {
      fault: 'several nodes crashed',
      counted: 'here',
      inject: (context, victim) => {
        if (victim.proc === undefined) return false;
        const victims = [victim];
        for (const node of context.world.nodes) {
          const isVictim = node !== victim && node.proc !== undefined && context.prng.chance(2, 3);
          if (isVictim && oracle.mayLose([...victims, node])) victims.push(node);
        }
        if (victims.length < 2 || !oracle.mayLose(victims)) return false;
        for (const node of victims) {
          node.crash();
          context.startLater(node);
        }
        return true;
      },
    },
    {
      fault: ZONE_CRASHED,
      counted: 'here',
      inject: (context, { host }) => {
        const zones = context.world.parameters.ecc?.zones ?? 1;
        const isInZone = (node: SimNode): boolean => zoneOfHost(node.host, zones) === zoneOfHost(host, zones);
        const victims = context.world.nodes.filter((node) => node.proc !== undefined && isInZone(node));
        if (victims.length < 2 || !oracle.mayLose(victims)) return false;
        for (const node of victims) {
          node.crash();
          context.startLater(node);
        }
        return true;
      },
    },
    {
      fault: 'several nodes paused',
      counted: 'here',
      inject: (context, victim) => {
        const others = context.world.nodes.filter((node) => node !== victim && context.prng.chance(1, 2));
        const victims = [victim, ...others].filter(({ proc }) => proc !== undefined);
        if (victims.length < 2) return false;
        return injectStall(oracle, context, victims, (lasting) => {
          for (const node of victims) pause(lasting, node, 'both');
          return true;
        });
      },
    },
  ];
}

/**
 * Stops all nodes, by `cluster stop` or by signals in any order, as soon as no node has lost its memory. Some are
 * stopped again just after they have returned.
 */
function allStopped(mode: EccMode): Fault {
  const { oracle } = mode;
  const inject = (context: FaultContext): void => {
    const { prng, world } = context;
    const soon = (withinMs: number, task: () => void): void =>
      void world.time.after(prng.between(0, withinMs), () => {
        if (!mode.isHealed) task();
      });
    if (!oracle.isComplete) return soon(STOP_RETRY_MS, () => inject(context));
    world.faults.add(ALL_STOPPED);
    const living = world.nodes.filter(({ proc }) => proc !== undefined);
    const how = prng.pick(['stop', 'leave', 'leave'] as const);
    const [stopWithinMs, startWithinMs] = [prng.pick([0, 50, 800, 800]), prng.pick([0, 300, 1_500])];
    const start = (node: SimNode): void => {
      node.start();
      if (prng.chance(1, 3)) soon(RESTOP_WINDOW_MS, () => node.stop(() => start(node)));
    };
    let left = living.length;
    const onStopped = (node: SimNode): void => {
      if (mode.isHealed) node.start();
      else if (--left === 0) {
        world.areClientsIdle = false;
        mode.powerCuts.onAllStopped(context, startWithinMs);
        for (const each of living) soon(startWithinMs, () => start(each));
      }
    };
    // Without writes, the images of the nodes that hand over first stay valid (I35).
    world.areClientsIdle = how === 'leave' && prng.chance(2, 3);
    for (const node of living) {
      oracle.markCrashing(node);
      soon(stopWithinMs, () => node[how](() => onStopped(node)));
    }
  };
  return {
    fault: ALL_STOPPED,
    counted: 'when it happens',
    inject: (context) => {
      inject(context);
      return true;
    },
  };
}

/** Crashes more than m processes at once, up to all of them. */
function beyondTolerance(mode: EccMode): Fault {
  return {
    fault: 'more lost than is promised',
    counted: 'here',
    inject: (context) => {
      const { prng, world } = context;
      if (mode.map.groups.length === 0) return false;
      if (world.parameters.ecc?.lossFollowsPause === true && crashAfterRemovals(mode, context)) return true;
      const living = world.nodes.filter(({ proc }) => proc !== undefined);
      const survivors = prng.between(0, Math.max(0, living.length - mode.map.m - 1));
      const victims = [...living];
      for (let i = 0; i < survivors; i++) victims.splice(prng.below(victims.length), 1);
      for (const node of victims) destroy(mode, context, node);
      mode.onLossInjected();
      return victims.length > 0;
    },
  };
}

/** A journal would let the node return with its data. */
function destroy(mode: EccMode, context: FaultContext, node: SimNode): void {
  node.crash();
  if (context.world.parameters.ecc?.journals !== undefined) mode.powerCuts.destroyJournal(node);
  context.startLater(node);
}

/** Pauses m members of a group until they are removed, and then crashes another member. The group can be salvaged (I61). */
function crashAfterRemovals(mode: EccMode, context: FaultContext): boolean {
  const { world } = context;
  const [group] = mode.map.groups;
  if (group === undefined) return false;
  const holders = group.holders.flatMap((host) => world.nodes.filter((node) => node.host === host));
  const m = group.holders.length - kOf(group);
  const [victim, ...others] = holders;
  const paused = others.slice(0, m).flatMap(({ host, proc }) => (proc === undefined ? [] : { host, proc }));
  // Removals need a majority of the voters, and a salvage needs a surviving parity holder.
  if (
    victim?.proc === undefined ||
    m === 0 ||
    paused.length < m ||
    2 * m >= world.nodes.length ||
    holders.length < m + 2
  )
    return false;
  for (const { proc } of paused) for (const thread of [proc.controlThread, proc.dataThread]) thread.pause();
  const poll = (): void => {
    const current = groupOf(mode.map, group.id);
    const isLate = world.time.nowMs + REMOVAL_POLL_MS >= world.parameters.safetyMs;
    const isWaiting = current !== undefined && paused.some(({ host }) => inSyncMember(current, host) !== undefined);
    if (isWaiting && !isLate) return void world.time.after(REMOVAL_POLL_MS, poll);
    for (const { proc } of paused) proc.resume();
    if (victim.proc !== undefined) destroy(mode, context, victim);
    mode.onLossInjected();
  };
  poll();
  return true;
}

/** Injects a fault that stalls `victims`, if the fault tolerance allows it. It ends when all its effects have ended. */
function injectStall(
  oracle: EccMode['oracle'],
  context: FaultContext,
  victims: readonly SimNode[],
  inject: (lasting: FaultContext) => boolean,
): boolean {
  if (!oracle.mayStall(victims)) return false;
  const clearStall = oracle.markStalled(victims);
  let lasting = 0;
  const isInjected = inject({
    world: context.world,
    prng: context.prng,
    startLater: (node) => context.startLater(node),
    healLater: (heal) => {
      lasting++;
      context.healLater(() => {
        heal();
        if (--lasting === 0) clearStall();
      });
    },
  });
  if (lasting === 0) clearStall();
  return isInjected;
}
