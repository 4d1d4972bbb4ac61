import { beforeEach, expect, test } from 'vitest';
import { MapTable } from '../../src/actors/control/cluster-state.js';
import { encodeContactContext } from '../../src/actors/control/raft/read-context.js';
import { HeartbeatMonitor } from '../../src/actors/heartbeat-monitor.js';
import { NULL_LOGGER } from '../../src/base/log.js';
import { NO_DICTIONARIES } from '../../src/core/cluster/dictionaries/dictionaries.js';
import { DEFAULT_ECC_TIMINGS } from '../../src/core/cluster/leases/ecc-timings.js';
import { EMPTY_REPORT, type Heartbeat, type HeartbeatReply } from '../../src/core/cluster/leases/heartbeat.js';
import { incarnationOf, incarnations } from '../core/cluster/some-maps.js';
import { SingleNodeLeader } from './control/single-node-leader.js';

const { heartbeatMs, leaseMs, minElectionTimeoutMs } = DEFAULT_ECC_TIMINGS;
const [K, M] = [2, 1];

/** A fake leadership whose quorum replies when the test allows it. */
class Fixture {
  readonly node = new SingleNodeLeader();
  readonly table = new MapTable();
  leadership: HeartbeatMonitor;
  isCaughtUp = true;
  private sequence = 0;

  private constructor() {
    this.leadership = this.newLeadership();
  }

  static async leading(): Promise<Fixture> {
    const fixture = new Fixture();
    await fixture.node.lead();
    fixture.leadership = fixture.newLeadership();
    fixture.leadership.start();
    await fixture.settle();
    return fixture;
  }

  private newLeadership(): HeartbeatMonitor {
    return new HeartbeatMonitor({
      health: { exclusions: () => [], onRemoved: () => undefined },
      ecc: { k: K, m: M, timings: DEFAULT_ECC_TIMINGS },
      incarnation: 5,
      term: this.node.raft.status().hardState.term,
      raft: this.node.raft,
      scheduler: this.node.scheduler,
      maxDelayMs: 1.125 * DEFAULT_ECC_TIMINGS.heartbeatMs,
      logger: NULL_LOGGER,
      map: () => this.table.current,
      dictionaries: () => NO_DICTIONARIES,
      members: () => [],
      isCaughtUp: () => this.isCaughtUp,
    });
  }

  heartbeat(number: number, changed: Partial<Heartbeat> = {}): HeartbeatReply | undefined {
    return this.leadership.onHeartbeat({
      ...EMPTY_REPORT,
      ...incarnationOf(number),
      zone: '',
      sequence: ++this.sequence,
      answeredIn: this.node.raft.status().hardState.term,
      ...changed,
    });
  }

  /** Lets the quorum confirm the pending requests, and applies the committed commands. */
  async settle(): Promise<void> {
    await this.node.scheduler.settle();
    for (const state of this.node.readStates.splice(0)) this.leadership.onReadState(state);
    await this.apply();
  }

  async apply(): Promise<void> {
    const entries = this.node.committed.splice(0);
    for (const entry of entries) this.table.onEntry(entry);
    const last = entries.at(-1);
    if (last !== undefined) this.leadership.onApplied(last.index);
    await this.node.scheduler.settle();
  }

  async createGroups(): Promise<void> {
    for (const number of [1, 2, 3]) this.heartbeat(number);
    await this.settle();
    expect(this.table.current.groups).toHaveLength(K + M);
  }
}

let fixture: Fixture;
beforeEach(async () => {
  fixture = await Fixture.leading();
});

test('the groups are created as soon as enough nodes heartbeat', async () => {
  fixture.heartbeat(1);
  fixture.heartbeat(2);
  await fixture.settle();
  expect(fixture.table.current.groups).toEqual([]);
  fixture.heartbeat(3);
  await fixture.settle();
  expect(fixture.table.current.groups.map(({ inSync }) => inSync.length)).toEqual([3, 3, 3]);
  expect(fixture.table.current.groups[0]?.inSync).toEqual(incarnations(3));
});

test('nothing is proposed before everything committed has been applied', async () => {
  fixture.isCaughtUp = false;
  const entries = fixture.node.log.lastIndex();
  for (const number of [1, 2, 3]) fixture.heartbeat(number);
  await fixture.settle();
  expect(fixture.node.log.lastIndex()).toBe(entries);
});

test('one command per group is in flight, and the next follows when it has been applied', async () => {
  await fixture.createGroups();
  const before = fixture.node.log.lastIndex();
  // Its earlier incarnation leaves the group in which it leads nothing, and then the new one joins it.
  fixture.heartbeat(1, { ...incarnationOf(1, 2) });
  await fixture.node.scheduler.advance(3 * heartbeatMs);
  expect(fixture.node.log.lastIndex()).toBe(before + 1);
  expect(fixture.table.current.groups.map(({ epoch }) => epoch)).toEqual([1, 1, 1]);
  await fixture.apply();
  expect(fixture.table.current.groups.map(({ epoch }) => epoch).sort()).toEqual([1, 1, 2]);
  expect(fixture.node.log.lastIndex()).toBe(before + 1);
  fixture.heartbeat(1, { ...incarnationOf(1, 2), mapIndex: before + 1 });
  await fixture.node.scheduler.advance(heartbeatMs);
  expect(fixture.node.log.lastIndex()).toBe(before + 2);
});

test('commands of several groups are in flight together', async () => {
  await fixture.createGroups();
  const before = fixture.node.log.lastIndex();
  const { groups } = fixture.table.current;
  for (const number of [2, 3])
    fixture.heartbeat(number, { letGo: groups.map(({ id: group, epoch }) => ({ group, epoch })) });
  await fixture.node.scheduler.advance(3 * heartbeatMs);
  expect(fixture.node.log.lastIndex()).toBe(before + groups.length);
  await fixture.apply();
  expect(fixture.table.current.groups.map(({ epoch }) => epoch)).toEqual([2, 2, 2]);
});

test('a grant names the last entry of the log, committed or not', async () => {
  await fixture.createGroups();
  const reply = fixture.heartbeat(1);
  expect(reply).toMatchObject({ leaseMs, mapIndex: fixture.node.raft.status().lastIndex });
  fixture.node.raft.propose(Uint8Array.of(9));
  expect(fixture.heartbeat(2)?.mapIndex).toBe((reply?.mapIndex ?? 0) + 1);
});

test('no lease is granted if the newest quorum check is older than an election timeout', async () => {
  await fixture.createGroups();
  const confirm = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 50) {
      await fixture.node.scheduler.advance(50);
      for (const number of [1, 2, 3]) fixture.heartbeat(number);
    }
  };
  // The confirmation requests are sent, and their replies are delayed.
  await confirm(minElectionTimeoutMs + heartbeatMs);
  expect(fixture.heartbeat(1)?.leaseMs).toBe(0);
  await fixture.settle();
  expect(fixture.heartbeat(1)?.leaseMs).toBe(leaseMs);
});

test.each([200, 250])('leases are granted without a gap if the quorum is %d ms away', async (roundTripMs) => {
  await fixture.createGroups();
  const { scheduler, readStates } = fixture.node;
  for (let ms = 0; ms < 2_000; ms += 5) {
    await scheduler.advance(5);
    for (const state of readStates.splice(0)) scheduler.after(roundTripMs, () => fixture.leadership.onReadState(state));
    const granted = [1, 2, 3].map((number) => fixture.heartbeat(number)?.leaseMs);
    if (ms > 1_000) expect(granted).toEqual([leaseMs, leaseMs, leaseMs]);
  }
});

test('a quorum check of another incarnation or term does not count', async () => {
  await fixture.createGroups();
  await fixture.node.scheduler.advance(minElectionTimeoutMs + heartbeatMs);
  for (const number of [1, 2, 3]) fixture.heartbeat(number);
  const readCount = fixture.node.readStates.length;
  const { term } = fixture.node.raft.status().hardState;
  for (const context of [encodeContactContext(6, term, readCount), encodeContactContext(5, term - 1, readCount)]) {
    fixture.leadership.onReadState({ index: 1, context });
  }
  expect(fixture.heartbeat(1)?.leaseMs).toBe(0);
});

test('the heartbeat of an earlier incarnation is not answered', async () => {
  await fixture.createGroups();
  fixture.heartbeat(1, { ...incarnationOf(1, 2) });
  expect(fixture.heartbeat(1, { ...incarnationOf(1, 1) })).toBeUndefined();
});
