/**
 * Runs a Redis port in front of three ecc nodes in virtual time. Nothing expires in the background, so a command is the
 * first to meet an expired key. Once a node has failed, its acting primary keeps nothing that it has decoded.
 */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { RecordCache } from '../../../src/actors/recovery/record-cache.js';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import type { PrimaryPartition } from '../../../src/core/replication/replica.js';
import { Expirer } from '../../../src/core/store/reclaim/expirer.js';
import { RecordView } from '../../../src/core/store/segments/record.js';
import type { Segment } from '../../../src/core/store/segments/segment.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { NodeScripts } from '../../../src/redis/server/node-scripts.js';
import { topologyOf } from '../../../src/service/topology.js';
import { VirtualNodes } from '../../actors/ecc/virtual-nodes.js';
import { applyAll, incarnationOf, newMap } from '../../core/cluster/some-maps.js';
import { TAGS } from '../../redis/complexity/counted-cluster.js';
import { execute } from '../../support/callers.js';
import { openDictionary, ZSTANDARD } from '../../support/compression.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import type { RedisSocket } from '../../support/redis-socket.js';
import type { Parsed } from '../differential/comparable-replies.js';
import type { Words } from '../differential/workload.js';
import { send } from './observe.js';

/** The primary of the first tag is n1, which fails. That of the second is n2, which has the Redis port. */
export const [TAG = '', OTHER_TAG = ''] = TAGS;
const MAP = newMap(2, 1);
const START_MS = Date.now();

/** Returns the function that ends the replacements. */
export function withoutBackgroundWork(): () => void {
  const originals = [Expirer.prototype, RecordCache.prototype].map(
    (each) => [each, Object.getOwnPropertyDescriptors(each)] as const,
  );
  Object.assign(Expirer.prototype, { step: () => 0, segmentToFetch: () => 0 });
  Object.assign(RecordCache.prototype, { add: () => undefined });
  return () => originals.forEach(([prototype, methods]) => Object.defineProperties(prototype, methods));
}

export class DegradedCluster {
  /** The nodes' clocks stand still unless this is changed. */
  passedMs = 0;
  readonly nodes: VirtualNodes;
  port!: FakeRedisPort;
  socket!: RedisSocket;
  private folded: readonly Segment[] = [];

  private constructor() {
    this.nodes = new VirtualNodes(3, undefined, () => {
      const watch = new KeyWatch();
      const { engine } = new NodeScripts(NULL_LOGGER, watch);
      engine.clusterId = () => this.nodes.view().clusterId ?? '';
      const rules = { isOn: true, exceptPrefixes: [] };
      const compression = {
        rules,
        zstandard: ZSTANDARD,
        random: () => 0,
        tryDictionary: () => new Promise<never>(() => undefined),
      };
      return { watch, scripts: engine, compression, rebuildDelayMs: 0, wallMs: () => START_MS + this.passedMs };
    });
  }

  /** Until `upgrade`, strings get the heads of releases up to 0.9.0. */
  static async start(): Promise<DegradedCluster> {
    const cluster = new DegradedCluster();
    const { nodes } = cluster;
    await nodes.updateMap(5, MAP);
    await nodes.scheduler.settle();
    Object.assign(cluster.primary.store.partition.formats, { summarizesHeads: false, appendsTails: false });
    cluster.port = await FakeRedisPort.open((request, timeoutMs) => execute(nodes.node(2).side, request, timeoutMs));
    cluster.port.cache.setTopology(topologyOf('ecc', nodes.node(2).side));
    cluster.socket = await cluster.port.connect();
    return cluster;
  }

  /** Writes the current formats from now on, and begins to compress values that resemble `sample`. */
  upgrade(sample: string): void {
    const { nodes } = this;
    this.primary.store.partition.formats.adoptPrimaryFormats();
    for (const { side } of nodes.nodes) openDictionary(side.compression.compressor, 1, sample);
  }

  /** Seals the segments of TAG, and replaces its primary by a parity holder. */
  async failOver(): Promise<void> {
    const { nodes } = this;
    const { primary } = this;
    primary.change(() => (['write', 'move'] as const).forEach((head) => primary.store.placement.seal(head)));
    await this.send([['SET', `${TAG}last`, '']]);
    await nodes.scheduler.advance(100);
    nodes.kill(1);
    const removals = MAP.groups.map(
      ({ id }) => ({ type: 'remove', group: id, epoch: 1, member: incarnationOf(1) }) as const,
    );
    await nodes.updateMap(6, applyAll(MAP, removals));
    this.folded = [...this.primary.store.partition.table.all()].filter(({ isRaw }) => !isRaw);
  }

  get primary(): PrimaryPartition {
    const primary = this.nodes.nodes.flatMap(({ isUp, replicas }) => (isUp && replicas[0]?.primary(0)) || [])[0];
    if (primary === undefined) throw new Error('the partition has no primary');
    return primary;
  }

  /** Begins to evict a string whose head is local. Without its fragments, an acting primary cannot finish that. */
  evict(key: string): void {
    const { primary } = this;
    const { store } = primary;
    if (store.lookUp(fromLatin1(key), store.clockMs) !== 'hit') return;
    const { tag, location } = store.entry;
    const head = new RecordView();
    store.partition.readAt(location, head);
    primary.change(() => store.expirer['partialDeletes'].remove(tag, location, head, 'evict'));
  }

  send(pipeline: readonly Words[]): Promise<Parsed[]> {
    const { partition } = this.primary.store;
    for (const segment of this.folded)
      if (segment.isCleanable && partition.table.maybe(segment.number) === segment) partition.dropBytes(segment.number);
    return this.drive(send(this.socket, pipeline));
  }

  /** Lets virtual time pass until the work is done. Rejects if a node fails. */
  async drive<Result>(work: Promise<Result>): Promise<Result> {
    const state = { isPending: true };
    const done = (): boolean => (state.isPending = false);
    work.then(done, done);
    for (await nextIteration(); state.isPending; await this.nodes.scheduler.advance(1))
      for (const { failures } of this.nodes.nodes) if (failures.length > 0) throw failures[0];
    return work;
  }

  async stop(): Promise<void> {
    await this.port.close();
    for (const { side } of this.nodes.nodes) side.stop();
  }
}
