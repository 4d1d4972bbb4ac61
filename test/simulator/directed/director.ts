/**
 * Provides the steps of directed scenarios. A scenario forces one interleaving in an otherwise calm cluster. The usual
 * checkers watch it, and the usual recovery follows it.
 */
import { isDeepStrictEqual } from 'node:util';
import { decodeMessage, type Message, messageTypeOf } from '../../../src/actors/ecc/transactions/messages.js';
import { assert } from '../../../src/base/assert.js';
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { partitionOfSlot, slotOf } from '../../../src/base/slots.js';
import type { Heartbeat } from '../../../src/core/cluster/leases/heartbeat.js';
import { primariesOf, slotTableOf } from '../../../src/core/cluster/map/slot-table.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { isMessage, isScripted, type ScriptedTransaction } from '../../../src/protocol/programs.js';
import { commandsOf } from '../../checker/append-history.js';
import { atLeader, pause } from '../administrator.js';
import { asStaged } from '../as-staged.js';
import { trueWallMs } from '../clock.js';
import { type EccMode, eccOf } from '../ecc/ecc-mode.js';
import type { EccSimPlane } from '../ecc/ecc-plane.js';
import type { SimNode } from '../node.js';
import { askProcess } from '../queues/queue-node.js';
import { type RunOptions, type RunReport, runWith } from '../run.js';
import type { Parameters } from '../scenario/parameters.js';
import type { SimProcess } from '../sim-process.js';
import { commandsRequest, repliesIn } from '../transaction-clients.js';
import type { World } from '../world.js';
import { FAULT_FREE_RAFT, faultFreeEcc, ECC } from './calm-parameters.js';

const POLL_MS = 5;
const TIMEOUT_MS = 10_000;
/** Many round trips, but less than any timeout. */
const SETTLE_MS = 30;

export type Steps = (director: Director) => Promise<void>;
/** Without parameters, a scenario runs on five nodes in ecc mode. */
export type Scenario = Steps | readonly [Parameters, Steps];

export function inBothModes(scenarios: Record<string, Steps>): Record<string, Scenario> {
  return Object.fromEntries(
    Object.entries(scenarios).flatMap(([name, steps]): [string, Scenario][] => [
      [`${name} in ecc mode`, steps],
      [`${name} in raft mode`, [FAULT_FREE_RAFT, steps]],
    ]),
  );
}

export function runScenario(scenario: Scenario, seed: number, options: RunOptions = {}): Promise<RunReport> {
  const [parameters, steps] = typeof scenario === 'function' ? [faultFreeEcc(), scenario] : scenario;
  let director: Director | undefined;
  const check = (world: World): void => {
    director?.onEvent();
    options.check?.(world);
  };
  return runWith(seed, parameters, {
    ...options,
    check,
    direct: (world) => (director = new Director(world)).run(steps),
  });
}

/** Keys of the three partitions of group 0. They have different primaries, and the same two parity holders. */
export const [A, B, C] = [keyAt(0), keyAt(1), keyAt(2)];

function partitionOf(key: string): ReturnType<typeof partitionOfSlot> {
  return partitionOfSlot(slotOf(fromLatin1(key)), faultFreeEcc().nodes, ECC.code.k);
}

function keyAt(position: number): string {
  for (let tag = 0; ; tag++) if (isDeepStrictEqual(partitionOf(`{${tag}}`), { group: 0, position })) return `{${tag}}`;
}

export const FILLER = 'x'.repeat(800);
export const fillerKeys = (key: string): string[] => Array.from({ length: 12 }, (_, i) => `${key}filler${i}`);

export function processOf({ proc, host }: SimNode): SimProcess {
  assert(proc !== undefined, `${host} runs`);
  return proc;
}

export function setOf(key: string, value: string): Extract<KvRequest, { readonly type: 'set' }> {
  const options = { lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
  return { type: 'set', key: fromLatin1(key), value: fromLatin1(value), ...options };
}

/** Returns Redis commands as one transaction. Its keys are the words that begin with a hash tag. */
export function programOf(lines: readonly string[]): ScriptedTransaction {
  const commands = lines.map((line) => line.split(' '));
  const keys = [...new Set(commands.flat().filter((word) => word.startsWith('{')))];
  return commandsRequest(
    keys.map(fromLatin1),
    commands,
    commands.every(([name]) => name === 'get'),
  );
}

/** Keeps transaction messages from leaving their senders. */
export interface Hold {
  /** All matching messages, including those after the release. */
  readonly requests: readonly KvRequest[];
  readonly release: () => Promise<void>;
}

export class Director {
  readonly world: World;
  private readonly watchers = new Set<() => void>();

  constructor(world: World) {
    this.world = world;
  }

  async run(steps: Steps): Promise<void> {
    const { world } = this;
    // The age of a transaction comes from its coordinator's clock.
    for (const { clock } of world.nodes) clock.jump(trueWallMs(world.time) - clock.nowMs());
    await this.announceJoiners();
    // A cluster with clients is never quiescent.
    await (world.parameters.workload.clients === 0 ? this.untilHealthy() : this.untilServing());
    // Leases are granted meanwhile.
    await this.pass(500);
    await steps(this);
    world.holdRequest = undefined;
  }

  private async announceJoiners(): Promise<void> {
    const { world } = this;
    const joiners = world.parameters.ecc?.joiners;
    if (joiners?.as !== 'nodes') return;
    await this.until('the founders create the groups', () => this.ecc.map.groups.length > 0);
    for (const { host } of world.nodes.slice(-joiners.count))
      await atLeader(world, (control) => control.expectNode(host));
  }

  /** Lets virtual time pass, by default until everything that is not held has been answered. */
  pass(ms = SETTLE_MS): Promise<void> {
    return pause(this.world, ms);
  }

  async until(claim: string, holds: () => boolean | Promise<boolean>, pollMs = POLL_MS): Promise<void> {
    const { time, invariants, mode } = this.world;
    const deadlineMs = time.nowMs + TIMEOUT_MS;
    for (; !(await holds()); await this.pass(pollMs))
      if (time.nowMs > deadlineMs)
        invariants.fail(claim, `not within ${TIMEOUT_MS} ms; ${mode.divergence() ?? 'the cluster has converged'}`);
  }

  /** Works like `until`, but calls `act` right after the first event that makes the claim hold. */
  when(claim: string, holds: () => boolean, act = (): void => undefined): Promise<void> {
    const deadlineMs = this.world.time.nowMs + TIMEOUT_MS;
    return new Promise((resolve) => {
      const watch = (): void => {
        if (this.world.time.nowMs > deadlineMs) this.world.invariants.fail(claim, `not within ${TIMEOUT_MS} ms`);
        if (!holds()) return;
        this.watchers.delete(watch);
        act();
        resolve();
      };
      this.watchers.add(watch);
    });
  }

  onEvent(): void {
    for (const watch of this.watchers) watch();
  }

  untilHealthy(): Promise<void> {
    return this.until('the cluster converges', () => this.world.mode.divergence() === undefined);
  }

  untilServing(): Promise<void> {
    const serves = ({ host, proc }: SimNode): boolean =>
      proc !== undefined && this.ecc.plane(host)?.notServing === undefined;
    return this.until('all nodes serve', () => this.world.nodes.every(serves));
  }

  expect(claim: string, actual: unknown, expected: unknown = true): void {
    if (isDeepStrictEqual(actual, expected)) return;
    this.world.invariants.fail(claim, `${JSON.stringify(actual)} instead of ${JSON.stringify(expected)}`);
  }

  // ------------------------------------------------------------------ nodes

  get ecc(): EccMode {
    return eccOf(this.world);
  }

  get leader(): SimNode {
    return this.node(this.world.leader()?.host);
  }

  get follower(): SimNode {
    return this.node(this.world.nodes.find((node) => node !== this.leader)?.host);
  }

  /** Returns the key's primary, which in raft mode is the leader. */
  primary(key: string): SimNode {
    if (this.world.parameters.mode === 'raft') return this.leader;
    const { map } = this.ecc;
    return this.node(primariesOf(map)[slotTableOf(map).indexOf(slotOf(fromLatin1(key)))]);
  }

  parityHolder(number: 0 | 1): SimNode {
    return this.node(this.ecc.map.groups[0]?.holders[ECC.code.k + number]);
  }

  plane({ host }: SimNode): EccSimPlane {
    const plane = this.ecc.plane(host);
    assert(plane !== undefined, `${host} runs`);
    return plane;
  }

  node(host: string | undefined): SimNode {
    const node = this.world.nodes.find((each) => each.host === host);
    assert(node !== undefined, 'some node has the role');
    return node;
  }

  // ------------------------------------------------------------------ clients

  ask(node: SimNode, request: KvRequest): Promise<KvReply | DcacheError> {
    return askProcess(processOf(node), request);
  }

  /**
   * Runs a transaction of the checked history, and returns whether it was acknowledged. Its home is the partition of the
   * first written key, or else of the first read one.
   */
  transact(reads: readonly string[], writes: readonly string[], node?: SimNode): Promise<boolean> {
    const { transactions } = this.world;
    const transaction = transactions.history.begin(reads, writes);
    const keys = [...new Set([...writes, ...reads])];
    const request = commandsRequest(keys.map(fromLatin1), commandsOf(transaction), writes.length === 0);
    return transactions.send(transaction, processOf(node ?? this.primary(keys[0] ?? A)), request);
  }

  /** Works like `transact`, for a write that must succeed. */
  async write(...keys: readonly string[]): Promise<void> {
    this.expect('an unhindered write succeeds', await this.transact([], keys));
  }

  /** Runs Redis commands as one transaction outside the history. Returns their replies, or undefined if it fails. */
  exec(...lines: readonly string[]): Promise<readonly unknown[] | undefined> {
    return this.repliesTo(programOf(lines));
  }

  /** Works like `exec`, as a staged batch. */
  stage(...lines: readonly string[]): Promise<readonly unknown[] | undefined> {
    return this.repliesTo(asStaged(programOf(lines)));
  }

  private async repliesTo(request: ScriptedTransaction): Promise<readonly unknown[] | undefined> {
    const reply = await this.ask(this.primary(toLatin1(request.key)), request);
    return reply instanceof DcacheError ? undefined : repliesIn(reply);
  }

  /** Writes other keys to the key's partition, which seals its open segment. */
  async fill(key: string): Promise<void> {
    for (const each of fillerKeys(key)) await this.ask(this.primary(key), setOf(each, FILLER));
    await this.pass();
  }

  // ------------------------------------------------------------------ faults

  /** Holds the messages of these types, optionally only those for one key or from the primary of one key. */
  hold(types: readonly Message['type'][], { to, from }: { readonly to?: string; readonly from?: string } = {}): Hold {
    const { holdRequest: earlier } = this.world;
    const sender = from && this.primary(from).host;
    const requests: KvRequest[] = [];
    let open = (): void => undefined;
    const opened = new Promise<void>((resolve) => (open = resolve));
    this.world.holdRequest = async (host, request) => {
      await earlier?.(host, request);
      if (!isMessage(request) || !isScripted(request) || host !== (sender ?? host)) return;
      if (to !== undefined && toLatin1(request.key) !== to) return;
      if (!types.includes(decodeMessage(request.script.program).type)) return;
      requests.push(request);
      await opened;
    };
    const release = (): Promise<void> => {
      this.expect(`the scenario reaches a ${types.join(' or ')} message`, requests.length > 0);
      open();
      return this.pass();
    };
    return { requests, release };
  }

  /** Holds the matching heartbeats of a follower before the leader reads them. Returns the function that delivers them. */
  holdHeartbeats({ host }: SimNode, matches = (_heartbeat: Heartbeat): boolean => true): () => void {
    const { control, controlThread } = processOf(this.leader);
    const deliver = control.onControl.bind(control);
    const held: (() => void)[] = [];
    control.onControl = (from, message) => {
      const isHeld = from.nodeId === host && message.type === 'heartbeat' && matches(message.heartbeat);
      if (isHeld) held.push(() => deliver(from, message));
      else deliver(from, message);
    };
    return () => {
      this.expect('the scenario holds a heartbeat', held.length > 0);
      control.onControl = deliver;
      for (const task of held) controlThread.post(task);
    };
  }

  /** Transfers the Raft leadership to another node, if this one has it. */
  async moveLeadershipFrom(node: SimNode): Promise<void> {
    if (node === this.leader) processOf(node).control.handOverLeadership();
    await this.until('another node leads', () => ![node, undefined].includes(this.world.leader()));
  }

  /** Leaves read-only programs to their coordinators. */
  refuseOptimisticReads(): void {
    const { holdRequest: earlier } = this.world;
    this.world.holdRequest = async (host, request) => {
      if (messageTypeOf(request) === 'read') throw new DcacheError('OVERLOADED', 'the scenario refuses the message');
      await earlier?.(host, request);
    };
  }

  /** Keeps the entries of the key's primary from these replicas, so that it commits nothing. */
  stallReplication(key: string, replicas = [this.parityHolder(0), this.parityHolder(1)]): void {
    for (const { host } of replicas) this.ecc.net.cut(this.primary(key).host, host);
  }

  isolate(node: SimNode): void {
    for (const { host } of this.world.nodes) {
      this.world.network.cut(node.host, host);
      this.world.network.cut(host, node.host);
    }
  }

  /** Crashes the key's primary or injects another fault, and waits for its successor. Returns the former primary. */
  async failOver(key: string, fault = (node: SimNode): void => node.crash()): Promise<SimNode> {
    const former = this.primary(key);
    const hasPrimary = (): boolean => this.world.parameters.mode === 'ecc' || this.world.leader() !== undefined;
    fault(former);
    await this.until('another node takes over', () => hasPrimary() && this.primary(key) !== former);
    await this.pass(2 * ECC.timings.heartbeatMs);
    return former;
  }

  /** Works like `failOver`, but the former primary keeps accepting requests and does not learn of its successor. */
  depose(key: string): Promise<SimNode> {
    return this.failOver(key, (node) => processOf(node).controlThread.pause());
  }

  async stopAll(): Promise<void> {
    await Promise.all(this.world.nodes.map((node) => new Promise<void>((resolve) => node.stop(resolve))));
  }

  startAll(): void {
    for (const node of this.world.nodes) node.start();
  }
}
