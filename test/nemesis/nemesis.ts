/**
 * Draws faults from a seed and injects them into a cluster of real processes. Faults overlap, but only crashes go beyond
 * what the cluster tolerates (`budget.ts`). The seed determines the faults and their order; the cluster's state
 * determines when the budget allows each.
 */
import { rmSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { join } from 'node:path';
import { assertNever } from '../../src/base/assert.js';
import { EXIT_RESTART } from '../../src/base/errors.js';
import { Prng } from '../../src/base/prng.js';
import { NodeProcess } from '../../src/bench/cluster/node-process.js';
import { hasRejoined } from '../../src/core/cluster/redundancy.js';
import { ValueFolder } from '../../src/platform/disk/value-folder.js';
import { Budget, type Charge } from './budget.js';
import { describeFault, drawFault, type Fault, type FaultKind, type FloodFault, isOutage } from './faults.js';
import { type GrayFaultDeps, runGrayFault } from './gray-faults.js';
import { inject, directionsAround, directionsOf, end, type LinkFault } from './link-faults.js';
import type { FaultWindow } from './messages.js';
import { Timeline } from './timeline.js';
import { VerdictError } from './verdict.js';

const DCACHE = fileURLToPath(new URL('../../bin/dcache', import.meta.url));
const WATCH_MS = 500;
/** A report costs every node a few connections. */
const CHECK_INTERVAL_MS = 1_000;
const POLL_WHILE_CLEAR_MS = 3_000;
/** How long a fault waits for others to end, before the next one is drawn. */
const MAX_WAIT_MS = 4_000;
/** How much a round may be extended for its first fault, except at the end of a run. */
const FIRST_FAULT_MS = 120_000;
/** A node that is asked to stop gives up handing over after 10 s, and may be alone on a busy machine. */
const STOP_TIMEOUT_MS = 60_000;
const RESTART_WAIT = '90s';
const ROLLING_RESTART = 'rolling restart';

export interface NemesisDeps extends GrayFaultDeps {
  /** The number of nodes that may be down at once. */
  readonly tolerated: number;
  readonly logDir: string;
  readonly logLine: (line: string) => void;
}

export interface FaultPlan {
  readonly seed: number;
  /** At least one. */
  readonly kinds: readonly FaultKind[];
  /** The pause between two faults, in ms. */
  readonly maxGapMs: number;
  /** Whether half of the faults of single nodes go to the Raft leader. */
  readonly aimsAtLeader?: boolean;
  /** On `performance`'s clock. */
  readonly untilMs: number;
}

export class Nemesis {
  /** The faults that were injected. */
  readonly counts = new Map<FaultKind, number>();
  /** The faults that may lose messages between live nodes. A node's exit is not one, because its clients notice it. */
  readonly faultWindows: FaultWindow[] = [];
  readonly timeline = new Timeline();
  /** Sends a flood. A combined run sets it, because its clients record the replies. */
  flood: ((fault: FloodFault) => Promise<void>) | undefined;
  private readonly deps: NemesisDeps;
  private readonly budget: Budget;
  private readonly nodes: readonly string[];
  /** Nodes whose process is down or paused on purpose, and directions of links ("n1>n2") that are disturbed. */
  private readonly busy = new Set<string>();
  /** The nodes that were stopped on purpose. */
  private readonly down = new Set<string>();
  /** The node that is leaving or joining the cluster. */
  private reserved: string | undefined;
  private leader: string | undefined;
  private injectedCount = 0;
  private watching = false;
  private polledAtMs = 0;

  constructor(deps: NemesisDeps) {
    this.deps = deps;
    this.budget = new Budget(deps.tolerated);
    this.nodes = deps.cluster.nodeIds;
  }

  /**
   * Injects faults until the time is up, and then heals them all. Rejects with a Finding if a node has exited by
   * itself.
   */
  async inject({ seed, kinds, maxGapMs, aimsAtLeader = false, untilMs }: FaultPlan): Promise<void> {
    const failures: unknown[] = [];
    const done: Promise<void>[] = [];
    const prng = new Prng(seed);
    // Floods need no budget, so they would otherwise crowd out a round's first failure.
    let counted = 0;
    const startedAtMs = performance.now();
    const watch = setInterval(() => {
      this.watch().catch((error: unknown) => failures.push(error));
    }, WATCH_MS);
    try {
      // Nodes that a busy machine has delayed may use up the fault budget for all that time.
      const endMs = (): number =>
        untilMs + (counted === 0 && untilMs - startedAtMs >= MAX_WAIT_MS ? FIRST_FAULT_MS : 0);
      while (performance.now() < endMs() && failures.length === 0) {
        // All parameters are drawn even if the fault is skipped, so that later draws stay deterministic.
        const faultPrng = prng.fork();
        await pause(faultPrng.below(maxGapMs));
        const nodes = this.nodes.filter((node) => node !== this.reserved);
        const drawn = drawFault(faultPrng, kinds, {
          nodes,
          degraded: this.budget.degraded,
          tolerated: this.deps.tolerated,
        });
        const leader = aimsAtLeader && counted % 2 === 0 ? nodes.find((node) => node === this.leader) : undefined;
        const fault = leader !== undefined && 'node' in drawn ? { ...drawn, node: leader } : drawn;
        const charges = await this.acquireBudget(fault, Math.min(endMs(), performance.now() + MAX_WAIT_MS));
        if (charges === undefined) continue;
        if (fault.kind !== 'flood' || kinds.length === 1) counted++;
        done.push(this.execute(fault, charges, faultPrng).catch((error: unknown) => void failures.push(error)));
      }
      await Promise.all(done);
    } finally {
      clearInterval(watch);
    }
    if (failures.length > 0) throw failures[0];
  }

  /** Waits until all members have recovered from the faults. Rejects with a Finding after `boundMs`. */
  async untilRecovered(boundMs: number): Promise<void> {
    const deadlineMs = performance.now() + boundMs;
    while (!this.budget.isClear) {
      if (performance.now() > deadlineMs) {
        const nodes = this.budget.degraded.join(', ');
        throw new VerdictError(
          'stuck',
          `the cluster is not fully redundant ${boundMs / 1000} s after faults of ${nodes}`,
        );
      }
      await pause(WATCH_MS);
      await this.watch();
    }
  }

  /** Exempts a healthy node from faults until `release`, so that it can leave the cluster and join it again. */
  tryReserve(node: string): boolean {
    if (this.budget.degraded.includes(node) || this.busy.has(ROLLING_RESTART)) return false;
    this.reserved = node;
    return true;
  }

  release(): void {
    this.reserved = undefined;
  }

  /** Throws a Finding if a node has exited unexpectedly. */
  async checkNodes(): Promise<void> {
    for (const nodeId of this.nodes) {
      const node = this.deps.cluster.processOf(nodeId);
      if (this.down.has(nodeId) || node.running) continue;
      throw new VerdictError('defect', `${nodeId} ${await node.exited}. It said last:\n${node.tail()}`);
    }
  }

  private async acquireBudget(fault: Fault, giveUpAtMs: number): Promise<readonly Charge[] | undefined> {
    // A busy machine removes nodes from their groups, and delays the reports that would show it. A crash would then lose data.
    const needsReport = fault.kind === 'kill' || fault.kind === 'empty' || fault.kind === 'wipe';
    for (;;) {
      const charges = !needsReport || (await this.check()) ? this.take(fault) : undefined;
      if (charges !== undefined) return charges;
      if (performance.now() > giveUpAtMs) return undefined;
      await pause(needsReport ? WATCH_MS : WATCH_MS / 4);
    }
  }

  /** Returns undefined while the fault would exceed the budget, or its victims are affected by another fault. */
  private take(fault: Fault): readonly Charge[] | undefined {
    const { budget } = this;
    if (this.claimsOf(fault).some((claim) => this.busy.has(claim))) return undefined;
    if (fault.kind === 'reset' || fault.kind === 'flood') return [];
    if (isOutage(fault.kind)) return this.busy.has(ROLLING_RESTART) ? undefined : budget.overdraw(this.claimsOf(fault));
    if (fault.kind === 'rolling-restart' && (!budget.isClear || this.reserved !== undefined)) return undefined;
    const affected = 'node' in fault ? [fault.node] : 'link' in fault ? fault.link : [];
    if (affected.some((node) => node === this.reserved)) return undefined;
    const charge = budget.take(affected);
    return charge === undefined ? undefined : [charge];
  }

  /** Returns the resources that no other fault may use meanwhile. */
  private claimsOf(fault: Fault): readonly string[] {
    switch (fault.kind) {
      case 'kill':
      case 'empty':
      case 'wipe':
      case 'stop':
      case 'pause':
      case 'starve':
        return [fault.node];
      case 'slow-disk':
        return [`disk of ${fault.node}`];
      case 'delay':
      case 'loss':
      case 'flap':
      case 'narrow':
      case 'mtu':
        return directionsAround(fault.node, this.nodes).map((link) => link.join('>'));
      case 'crash-many':
        return fault.victims;
      case 'crash-all':
        return this.nodes;
      case 'rolling-restart':
        return [ROLLING_RESTART];
      case 'flood':
        return [fault.kind];
      case 'reset':
        return [];
      default:
        return directionsOf(fault, this.nodes).map((link) => link.join('>'));
    }
  }

  private async execute(fault: Fault, charges: readonly Charge[], prng: Prng): Promise<void> {
    const claims = this.claimsOf(fault);
    for (const claim of claims) this.busy.add(claim);
    // A flood does not excuse a failed rolling restart.
    if (fault.kind !== 'flood') this.injectedCount++;
    this.counts.set(fault.kind, (this.counts.get(fault.kind) ?? 0) + 1);
    this.deps.logLine(describeFault(fault));
    const nodes = 'link' in fault ? fault.link : 'node' in fault ? [fault.node] : [];
    const faultWindow = { nodes, fromMs: performance.now(), untilMs: Infinity };
    if (nodes.length > 0 && !['kill', 'empty', 'stop'].includes(fault.kind)) this.faultWindows.push(faultWindow);
    // The cluster may exclude either end of a disturbed link. Broken connections are merely opened again.
    const impaired = fault.kind === 'reset' ? [] : nodes;
    const episode = this.timeline.begin(fault.kind, describeFault(fault), impaired, faultWindow.fromMs);
    try {
      await this.injectAndHeal(fault, prng);
    } finally {
      faultWindow.untilMs = performance.now();
      episode.healedAtMs = faultWindow.untilMs;
      for (const claim of claims) this.busy.delete(claim);
      for (const charge of charges) this.budget.healed(charge, performance.now());
    }
    if (fault.kind !== 'reset') this.deps.logLine(`${describeFault(fault)}: over`);
  }

  private async injectAndHeal(fault: Fault, prng: Prng): Promise<void> {
    if ('level' in fault) return runGrayFault(fault, this.deps, prng);
    const { cluster } = this.deps;
    switch (fault.kind) {
      case 'kill':
        return this.whileDown([fault.node], fault.ms, () => cluster.processOf(fault.node).kill());
      case 'empty':
        return this.whileDown([fault.node], fault.ms, async () => {
          await cluster.processOf(fault.node).kill();
          rmSync(new ValueFolder(cluster.dataDirOf(fault.node)).path, { recursive: true, force: true });
        });
      case 'wipe':
        return this.whileDown([fault.node], fault.ms, async () => {
          await cluster.processOf(fault.node).kill();
          rmSync(cluster.dataDirOf(fault.node), { recursive: true });
        });
      case 'crash-many':
        return this.whileDown(fault.victims, fault.ms, async () => {
          const kill = (node: string, i: number): Promise<void> =>
            pause(i * fault.apartMs).then(() => cluster.processOf(node).kill());
          await Promise.all(fault.victims.map(kill));
        });
      case 'crash-all':
        return this.whileDown(this.nodes, fault.ms, async () => {
          await Promise.all(this.nodes.map((node) => cluster.processOf(node).kill()));
        });
      case 'stop':
        return this.whileDown([fault.node], fault.ms, () => this.stopCleanly(fault.node));
      case 'pause':
        cluster.pause(fault.node);
        await pause(fault.ms);
        return cluster.resume(fault.node);
      case 'rolling-restart':
        return this.restartAll();
      case 'flood':
        return this.flood?.(fault);
      case 'reset':
        cluster.network.reset(...fault.link);
        return;
      case 'cut':
      case 'cut-one-way':
      case 'isolate':
      case 'isolate-one-way':
      case 'slow':
      case 'lossy':
        return this.injectLinkFault(fault, prng);
      default:
        return assertNever(fault, 'fault');
    }
  }

  private async injectLinkFault(fault: LinkFault, prng: Prng): Promise<void> {
    const { network } = this.deps.cluster;
    await inject(network, fault, this.nodes, prng);
    await pause(fault.ms);
    await end(network, fault, this.nodes);
  }

  /** Brings nodes down on purpose, and starts them again `ms` later. */
  async whileDown(nodes: readonly string[], ms: number, bringDown: () => Promise<void>): Promise<void> {
    for (const node of nodes) this.down.add(node);
    await bringDown();
    await pause(ms);
    for (const node of nodes) {
      // A node that was about to restart by itself may have done so.
      if (!this.deps.cluster.processOf(node).running) this.deps.cluster.startNode(node);
      this.down.delete(node);
    }
  }

  private async stopCleanly(nodeId: string): Promise<void> {
    const node = this.deps.cluster.processOf(nodeId);
    node.signal('SIGTERM');
    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise<undefined>((resolve) => {
      timer = setTimeout(() => resolve(undefined), STOP_TIMEOUT_MS);
    });
    const how = await Promise.race([node.exited, timeout]);
    clearTimeout(timer);
    if (how === undefined)
      throw new VerdictError(
        'stuck',
        `${nodeId} has not stopped ${STOP_TIMEOUT_MS / 1000} s after SIGTERM:\n${node.tail()}`,
      );
    // A process that has just started has no signal handlers yet, and one that was about to restart reports that.
    const cleanExits = ['exited with code 0', 'exited with code 75', 'was killed by SIGTERM'];
    if (!cleanExits.includes(how))
      throw new VerdictError('defect', `${nodeId} was asked to stop and ${how}:\n${node.tail()}`);
  }

  private async restartAll(): Promise<void> {
    const { cluster, logDir } = this.deps;
    const { injectedCount } = this;
    const endpoints = cluster.endpoints.join(',');
    const args = ['cluster', 'restart', '--endpoints', endpoints, '--wait', RESTART_WAIT];
    const command = [process.execPath, DCACHE, ...args];
    const restart = new NodeProcess('cluster restart', command, join(logDir, 'rolling-restart.log'));
    // The command chooses the order. A node begins to stop at some time after the previous one has exited.
    let previousExitMs = performance.now();
    for (const node of this.nodes) {
      const stopping = cluster.processOf(node);
      void stopping.exited.then(() => {
        if (!restart.running || stopping.exitCode !== EXIT_RESTART) return;
        const episode = this.timeline.begin('rolling-restart', `restart ${node}`, [node], previousExitMs);
        previousExitMs = performance.now();
        episode.healedAtMs = previousExitMs;
      });
    }
    const how = await restart.exited;
    if (restart.exitCode === 0) return;
    // A refusal that results from another fault is expected.
    if (this.injectedCount > injectedCount) return this.deps.logLine(`rolling-restart ${how}: ${restart.tail()}`);
    throw new VerdictError(
      'stuck',
      `\`dcache cluster restart\` ${how}, with no other fault in progress:\n${restart.tail()}`,
    );
  }

  private async watch(): Promise<void> {
    if (this.watching) return;
    this.watching = true;
    try {
      await this.checkNodes();
      const sinceMs = performance.now() - this.polledAtMs;
      if (sinceMs > (this.budget.isClear ? POLL_WHILE_CLEAR_MS : CHECK_INTERVAL_MS)) await this.check();
    } finally {
      this.watching = false;
    }
  }

  /** Updates the budget from a status report. Returns false if there is no complete one. */
  private async check(): Promise<boolean> {
    const askedAtMs = performance.now();
    this.polledAtMs = askedAtMs;
    const reserved = this.reserved === undefined ? [] : [this.reserved];
    const report = await this.deps.cluster.report(new Set([...this.budget.faulted, ...reserved]));
    if (report === undefined || report.nodes.length < this.nodes.length - reserved.length) return false;
    const down = report.nodes.filter((node) => !hasRejoined(report, node)).map(({ nodeId }) => nodeId);
    this.leader = report.nodes.find(({ role }) => role === 'leader')?.nodeId;
    this.budget.observe(down, askedAtMs);
    this.timeline.observe(down, askedAtMs);
    return true;
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
