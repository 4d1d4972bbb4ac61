/** A fake node service whose replies the test supplies, for testing the listeners in front of it. */
import { type KvPlane, RpcServer } from '../../src/actors/rpc-server.js';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import { MetricsRecorder } from '../../src/platform/metrics/recorder.js';
import type { Access } from '../../src/service/access.js';
import type { ClusterAdmin } from '../../src/service/cluster-admin.js';
import { type Topology, TopologyUpdates } from '../../src/service/topology.js';
import { askBy, type Execute } from './callers.js';
import { raftTopology } from './topology.js';
import { PlantedBug } from './planted-bug.js';

/** The number of listeners. Each session is one. */
class CountedListeners extends TopologyUpdates {
  private readonly open = new Set<() => void>();

  get listening(): number {
    return this.open.size;
  }

  override listen(listener: () => void): () => void {
    const unsubscribe = super.listen(listener);
    this.open.add(unsubscribe);
    return () => {
      this.open.delete(unsubscribe);
      unsubscribe();
    };
  }
}

export class FakeCache {
  readonly service: RpcServer;
  private readonly metrics = new MetricsRecorder();
  /** The reason that health checks report for not serving. It answers requests anyway. */
  notServing: string | undefined;
  /** Its own address, if the topology does not give it. */
  clusterId = '';
  clusterVersion = NEWEST_CLUSTER_VERSION;
  private readonly keyEvents: CountedListeners;
  private topology: Topology;

  constructor(execute: Execute, topology = raftTopology(), access?: Access) {
    this.topology = topology;
    this.keyEvents = new CountedListeners(() => this.topology);
    this.keyEvents.maybePublish();
    const notServing = (): string | undefined => this.notServing;
    const clusterId = (): string => this.topology.clusterId || this.clusterId;
    const clusterVersion = (): number => this.clusterVersion;
    const plane: KvPlane = {
      ask: askBy(execute),
      get currentView() {
        return { clusterId: clusterId(), clusterVersion: clusterVersion() };
      },
      get notServing() {
        return notServing();
      },
      shortage: undefined,
    };
    this.service = new RpcServer(plane, this.keyEvents, this.metrics, access);
  }

  /** The labels of the request counters that count a failure. */
  get refusals(): readonly string[] {
    const series = this.metrics.countersOf('requests').filter(({ labels }) => labels['code'] !== 'OK');
    return series.map(({ labels }) => `${labels['rpc']} ${labels['code']}`);
  }

  get sessions(): number {
    return this.keyEvents.listening;
  }

  setTopology(topology: Topology): void {
    this.topology = topology;
    this.keyEvents.maybePublish();
  }
}

const unexpectedCall = (): Promise<never> => Promise.reject(new PlantedBug());

export const NO_ADMIN: ClusterAdmin = {
  reshape: () => Promise.reject(new Error('this cache has no groups')),
  nodeActivity: () => ({
    nodeId: '',
    nowMs: 0,
    samples: [],
    slow: [],
    busiest: [],
    spanning: [],
    largest: [],
    clients: [],
    events: [],
  }),
  clusterActivity: () => Promise.resolve([]),
  nodeReport: unexpectedCall,
  clusterReport: unexpectedCall,
  clusterMap: () => ({ k: 0, m: 0, mapIndex: 0, groups: [] }),
  addNode: unexpectedCall,
  removeNode: unexpectedCall,
  restartNode: unexpectedCall,
  checkSave: unexpectedCall,
  stopCluster: unexpectedCall,
  setPersist: unexpectedCall,
  changeSettings: unexpectedCall,
  changeRegistry: unexpectedCall,
  awaitRegistry: unexpectedCall,
  compression: {
    sampleValues: () => ({ storedBytes: 0, values: [] }),
    trainDictionary: unexpectedCall,
    awaitCompression: unexpectedCall,
  },
  quarantines: { list: () => [], lift: unexpectedCall },
  diagnostics: () => ({ runtime: {}, settings: {}, internalErrors: [], metrics: {} }),
  previewLosses: unexpectedCall,
  acceptLosses: unexpectedCall,
  acknowledgeLosses: unexpectedCall,
  readmitNode: unexpectedCall,
  setUser: unexpectedCall,
  removeUser: unexpectedCall,
  listUsers: unexpectedCall,
  capture: unexpectedCall,
  findScript: () => undefined,
  killScripts: () => false,
  scrub: () => {
    throw new Error('not part of this test');
  },
};
