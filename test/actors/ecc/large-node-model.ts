/**
 * Models the groups of a large node with segments of 4 KiB, so that 16 MiB have the metadata of 1 GiB. Real shard stores
 * run in virtual time, one task per event-loop iteration, and this class acts as their Raft leader.
 */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { defaultGroups } from '../../../src/core/cluster/default-layout.js';
import { applyMapCommand } from '../../../src/core/cluster/map/apply-map-command.js';
import { type ClusterMap, EMPTY_MAP, type Group } from '../../../src/core/cluster/map/cluster-map.js';
import type { MapCommand } from '../../../src/core/cluster/map/map-commands.js';
import { newGroupReplica, type Replica } from '../../../src/core/replication/replica.js';
import { MAX_SEGMENTS, SegmentLayout } from '../../../src/core/store/segments/layout.js';
import { incarnations, nodes } from '../../core/cluster/some-maps.js';
import { VirtualNodes } from './virtual-nodes.js';

const [K, M] = [2, 1];
const SMALL_SEGMENTS = { layout: new SegmentLayout([{ count: MAX_SEGMENTS, bytes: 4096 }]), maxKeyBytes: 1024 };
/** Each value fills about one segment. */
const VALUE = new Uint8Array(4_000).fill(1);
const KEYS_PER_BATCH = 128;
const MISSED_WRITES = 20;
/** The nodes that hold a data position and the parity of group 0. */
const HOLDERS = { 'data holder': 1, 'parity holder': 3 };

/** What the iterations of an event cost. */
export interface Cost {
  readonly largest: number;
  readonly total: number;
}

export class LargeNodeModel {
  readonly cluster: VirtualNodes;
  private map: ClusterMap = EMPTY_MAP;
  private mapIndex = 0;
  private sample: () => void = () => undefined;

  private constructor() {
    this.cluster = new VirtualNodes(
      K + M,
      // A limit and a policy make the nodes account for memory and report the use of keys.
      () => ({ maxBytes: 2 ** 36, policy: 'lru' }),
      (number) => ({
        layout: SMALL_SEGMENTS.layout,
        newReplica: (group, spec, port) =>
          (this.cluster.node(number).replicas[group.id] = newGroupReplica(group, { ...spec, ...SMALL_SEGMENTS }, port)),
      }),
    );
    // A real clock ends a turn after a long step, whereas a virtual one stands still. Each step is therefore measured.
    const { background } = this.cluster.scheduler;
    const add = background.add.bind(background);
    background.add = (job) =>
      add({
        ...job,
        step: () => {
          this.sample();
          return job.step();
        },
      });
  }

  /** @param segments About how many segments each partition gets. */
  static async filled(segments: number, groups = 1): Promise<LargeNodeModel> {
    const model = new LargeNodeModel();
    const holders = defaultGroups(nodes(K + M), K, M, groups);
    await model.apply([{ type: 'create-groups', k: K, m: M, groups: holders, members: incarnations(K + M) }]);
    await model.write(segments);
    return model;
  }

  /** Returns the events of a node's life by name. They must run in this order. */
  events(): ReadonlyMap<string, () => Promise<void>> {
    const events = new Map([['idle, with a status report', () => this.idle()]]);
    for (const [holder, number] of Object.entries(HOLDERS)) {
      events.set(`short absence of a ${holder}`, () => this.absence(number, 'backlog'));
      events.set(`long absence of a ${holder}`, () => this.absence(number, 'segments'));
      events.set(`crash of a ${holder}`, () => this.absence(number, 'nothing'));
    }
    return events.set('first checkpoint', () => this.checkpoint()).set('flush', () => this.flush());
  }

  /** Reads a meter, which only rises, between the event-loop iterations and the background steps of the event. */
  async costOf(event: () => Promise<void>, meter: () => number): Promise<Cost> {
    const start = meter();
    let [last, largest] = [start, 0];
    this.sample = () => {
      const now = meter();
      largest = Math.max(largest, now - last);
      last = now;
    };
    const onIteration = (): void => {
      this.sample();
      timer = setImmediate(onIteration);
    };
    let timer = setImmediate(onIteration);
    await event().finally(() => clearImmediate(timer));
    return { largest, total: meter() - start };
  }

  private async idle(): Promise<void> {
    for (const { side } of this.cluster.nodes) assert([side.storeStats, side.ecc].every(Boolean), 'nodes report');
    await this.cluster.scheduler.advance(2_000);
  }

  /** @param missedWrites The number of segments that each partition gains meanwhile. */
  async absence(
    number: number,
    returnsWith: 'backlog' | 'segments' | 'nothing',
    missedWrites = MISSED_WRITES,
  ): Promise<void> {
    const { cluster } = this;
    const { self: member } = cluster.node(number);
    await this.inGroups(({ id: group, epoch }) => [{ type: 'remove', group, epoch, member }]);
    if (returnsWith === 'segments')
      for (const [replica, position] of this.positions()) replica.state(position)?.log.backlog.giveUpOldest();
    await this.write(missedWrites);
    if (returnsWith === 'nothing') cluster.restart(number);
    await this.until(
      () => this.map.groups.every(({ inSync }) => inSync.length === K + M),
      (group) => this.planRejoin(group, number),
    );
    await cluster.scheduler.advance(200);
  }

  private async checkpoint(): Promise<void> {
    const { cluster } = this;
    cluster.persist = 'everysec';
    await this.until(
      () => cluster.nodes.every(({ side }) => side.checkpoints?.unsavedGroups === 0),
      () => [],
    );
  }

  /** Lasts until every member has released the segments. */
  private async flush(): Promise<void> {
    const outcome = await this.cluster.execute(1, { type: 'flush' }, 2_000);
    assert(outcome !== undefined && 'removed' in outcome && outcome.removed > 0, 'the flush succeeds');
    await this.until(
      () => [...this.positions()].every(([replica, at]) => (replica.state(at)?.store.table.writtenBytes ?? 0) === 0),
      () => [],
    );
  }

  private async until(isDone: () => boolean, plan: (group: Group) => readonly MapCommand[]): Promise<void> {
    const { scheduler } = this.cluster;
    for (const deadlineMs = scheduler.nowMs() + 600_000; !isDone(); await this.inGroups(plan))
      assert(scheduler.nowMs() < deadlineMs, 'the event ends');
  }

  private planRejoin({ id: group, epoch, joining, inSync }: Group, number: number): readonly MapCommand[] {
    if (inSync.length === K + M) return [];
    const { self: member } = this.cluster.node(number);
    const joinIndex = joining[0]?.joinIndex ?? 0;
    const reports = this.cluster.nodes.flatMap(({ self: by, reports: all }) =>
      all.slice(-1).map((last) => ({ by, last })),
    );
    if (joinIndex === 0 || reports.some(({ last }) => last.brokenJoins.some((join) => join.joinIndex === joinIndex)))
      return [{ type: 'join', group, epoch, member, replaces: joinIndex }];
    const declarations = reports
      .flatMap(({ by, last }) => last.declarations.map((declaration) => ({ ...declaration, by })))
      .filter((declaration) => declaration.joinIndex === joinIndex);
    // It has no effect until all primaries have declared the learner.
    return [{ type: 'promote', group, epoch, member, joinIndex, declarations }];
  }

  /** Adds keys to every partition. */
  private async write(count: number): Promise<void> {
    for (let left = count; left > 0; left -= KEYS_PER_BATCH) await this.writeBatch(Math.min(left, KEYS_PER_BATCH));
  }

  private async writeBatch(count: number): Promise<void> {
    for (const [replica, position] of this.positions()) {
      const primary = replica.primary(position);
      for (let i = 0; primary !== undefined && i < count; i++) {
        const { store } = primary;
        const key = fromLatin1(`key ${store.values.keyCount}`);
        primary.change(() =>
          store.set(key, VALUE, primary.versions.nextVersion(store.partition.keyTag(key)), store.clockMs),
        );
      }
      replica.flush(this.cluster.scheduler.nowMs());
      await this.cluster.scheduler.settle();
    }
    await this.cluster.scheduler.advance(20);
  }

  private *positions(): IterableIterator<readonly [Replica, number]> {
    for (const { replicas } of this.cluster.nodes)
      for (const replica of replicas) for (let position = 0; position < K; position++) yield [replica, position];
  }

  private inGroups(plan: (group: Group) => readonly MapCommand[]): Promise<void> {
    return this.apply(this.map.groups.flatMap(plan));
  }

  private async apply(commands: readonly MapCommand[]): Promise<void> {
    const before = this.map;
    for (const command of commands) this.map = applyMapCommand(this.map, command, ++this.mapIndex);
    if (this.map === before) await this.cluster.scheduler.advance(50);
    else await this.cluster.updateMap(this.mapIndex, this.map);
  }
}
