/**
 * A simulated node with the state that outlives its processes: its name, disk and clock. It starts and ends
 * incarnations.
 */
import { assert } from '../../src/base/assert.js';
import type { NodeId } from '../../src/base/ids.js';
import type { Prng } from '../../src/base/prng.js';
import { foundersDigest, PEER_PROTOCOL, type Founder } from '../../src/core/cluster/membership/node-identity.js';
import type { MemoryRules } from '../../src/core/store/reclaim/memory-limiter.js';
import { WallClock } from './clock.js';
import type { SimDisk } from './disk.js';
import { locationOf } from './ecc/sim-locations.js';
import type { Machine } from './machines.js';
import { newestVersionOf } from './mixed-releases.js';
import { SimProcess, type ProcessWorld } from './sim-process.js';
import { MIN_CLUSTER_VERSION } from '../../src/base/features.js';

/** How long a stopping process may keep serving. */
const MAX_DRAIN_MS = 1_000;

export interface NodeOptions {
  readonly host: string;
  readonly machine: Machine;
  /** Returns the addresses that an operator would know when starting the process. */
  readonly founders: () => readonly Founder[];
  /** Called before a start, when the node may move. */
  readonly beforeStart: (node: SimNode) => void;
  readonly prng: Prng;
  readonly newDisk: () => SimDisk;
}

export class SimNode {
  readonly host: string;
  readonly clock: WallClock;
  /** Whether an administrator is working on it. */
  beingReplaced = false;
  /** Whether an administrator has ever started to. */
  hasBeenRemoved = false;
  private readonly world: ProcessWorld;
  private readonly options: NodeOptions;
  private machine: Machine;
  private hasMoved = false;
  private readonly clockRate: number;
  private currentDisk: SimDisk;
  private currentProcess: SimProcess | undefined;

  constructor(world: ProcessWorld, options: NodeOptions) {
    const { driftPercent } = world.parameters.faults;
    const { prng } = options;
    const drawRate = (): number => 1 + prng.between(-driftPercent * 100, driftPercent * 100) / 10_000;
    this.host = options.host;
    this.world = world;
    this.options = options;
    this.clockRate = drawRate();
    this.clock = new WallClock(world.time, drawRate(), prng.between(-200, 200));
    this.currentDisk = options.newDisk();
    this.machine = options.machine;
    this.settle(options.machine);
  }

  get controlAddress(): string {
    return this.machine.addresses.controlListen;
  }

  get clientAddress(): string {
    return this.machine.addresses.clientListen;
  }

  get proc(): SimProcess | undefined {
    return this.currentProcess;
  }

  get disk(): SimDisk {
    return this.currentDisk;
  }

  /** Starts a process, if none runs. */
  start(): void {
    if (this.currentProcess !== undefined) return;
    this.options.beforeStart(this);
    const { prng } = this.options;
    const founders = this.options.founders();
    this.currentProcess = new SimProcess(this.world, {
      host: this.host,
      nodeIdentity: {
        nodeId: this.host as NodeId,
        raftId: 0,
        clusterId: '',
        incarnation: 1 + prng.uint32(),
        founders: foundersDigest(founders),
        protocol: PEER_PROTOCOL,
        newestVersion: newestVersionOf(this.world.parameters.mixedReleases, this.host, this.world.time.nowMs),
        // As in own-identity.ts, a node assumes the first version until it has read its log.
        clusterVersion: MIN_CLUSTER_VERSION,
        redisClusterAddress: '',
        isPersistOff: false,
        controlAddress: this.controlAddress,
        clientAddress: this.clientAddress,
        httpAddress: '',
        ...locationOf(this.host, this.world.parameters),
        ...this.world.mode.nodeIdentity(this.machine.addresses.dataListen),
      },
      founders,
      replaces: this.hasMoved,
      disk: this.currentDisk,
      clock: this.clock,
      clockRate: this.clockRate,
      memoryRules: this.drawMemoryRules(),
      prng: prng.fork(),
      crash: () => this.crash(),
    });
    this.currentProcess.start();
  }

  private drawMemoryRules(): MemoryRules {
    const { parameters, mode } = this.world;
    const drawn = parameters.memoryRulesOf?.[this.host] ?? this.options.prng.pick(parameters.memoryRules);
    return mode.memoryRulesFor?.(this.currentDisk, drawn) ?? drawn;
  }

  /** Kills the process immediately. */
  crash(): void {
    this.currentProcess?.kill();
    this.currentProcess = undefined;
  }

  /** Stops the process gracefully. Calls `onStopped` when it has exited, unless it crashes first. */
  stop(onStopped: () => void): void {
    const proc = this.currentProcess;
    proc?.stop(this.options.prng.between(1, MAX_DRAIN_MS), () => {
      if (this.currentProcess !== proc) return;
      this.crash();
      onStopped();
    });
  }

  /** Stops it after other nodes have taken over what it leads. */
  leave(onStopped: () => void): void {
    const proc = this.currentProcess;
    proc?.leave(() => {
      if (this.currentProcess === proc) this.stop(onStopped);
    });
  }

  /** Moves the node to another machine, with its disk. */
  move(machine: Machine): void {
    assert(this.currentProcess === undefined, 'a node moves while nothing runs');
    this.machine.node = undefined;
    this.settle(machine);
    this.hasMoved = true;
  }

  /** Swaps the machines of two nodes. */
  swapMachines(other: SimNode): void {
    assert(other.currentProcess === undefined, 'a node moves while nothing runs');
    const { machine } = this;
    this.move(other.machine);
    other.settle(machine);
    other.hasMoved = true;
  }

  private settle(machine: Machine): void {
    const { name, faults } = this.world;
    if ((machine.cluster ?? name) !== name) faults.add('address taken by another cluster');
    machine.node = this;
    machine.cluster = name;
    this.machine = machine;
  }

  /** Replaces the disk with an empty one. */
  loseDisk(): void {
    assert(this.currentProcess === undefined, 'a disk is lost while nothing runs');
    this.currentDisk = this.options.newDisk();
  }
}
