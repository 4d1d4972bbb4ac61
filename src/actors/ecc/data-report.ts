/** The main thread's part of the heartbeats, put together from all groups and told to the control thread (cluster/heartbeat.ts). */
import type { NodeId } from '../../base/ids.js';
import { sameRequests, type DataReport } from '../../cluster/heartbeat.js';
import type { Replica } from './replica.js';
import type { NodeMemory } from '../../replication/node-memory.js';
import type { DataStats, EccBytes } from '../data/data-plane.js';

/** What is only numbers is told this often; what a change of the map may wait for, at once. */
const REPORT_MS = 40;
/** What has not changed wakes the other thread no more often than this. */
const SAME_REPORT_MS = 500;

export function reportOf(
  replicas: Iterable<Pick<Replica, 'report'>>,
  node: Pick<
    DataReport,
    | 'mapIndex'
    | 'packedFrom'
    | 'freeBytes'
    | 'mostPlaces'
    | 'loads'
    | 'leaving'
    | 'halting'
    | 'resumes'
    | 'refillPaused'
    | 'damaged'
  >,
  nowMs: number,
): DataReport {
  const parts = [...replicas].map((replica) => replica.report(nowMs));
  const ages = new Map<NodeId, number>();
  for (const { nodeId, ageMs } of parts.flatMap(({ unacknowledged }) => unacknowledged)) {
    ages.set(nodeId, Math.max(ages.get(nodeId) ?? 0, ageMs));
  }
  return {
    ...node,
    letGo: parts.flatMap(({ letGo }) => letGo),
    declarations: parts.flatMap(({ declarations }) => declarations),
    brokenJoins: parts.flatMap(({ brokenJoins }) => brokenJoins),
    unacknowledged: [...ages].map(([nodeId, ageMs]) => ({ nodeId, ageMs })),
    lastIndexes: parts.flatMap(({ lastIndexes }) => lastIndexes),
  };
}

export class Reporter {
  private readonly tell: (report: DataReport) => void;
  private told: DataReport | undefined;
  private toldAtMs = -Infinity;

  constructor(tell: (report: DataReport) => void) {
    this.tell = tell;
  }

  onReport(report: DataReport, nowMs: number): void {
    const { told } = this;
    const isUrgent = told === undefined || told.mapIndex !== report.mapIndex || !sameRequests(told, report);
    if (!isUrgent && nowMs - this.toldAtMs < (sameNumbers(told, report) ? SAME_REPORT_MS : REPORT_MS)) return;
    this.told = report;
    this.toldAtMs = nowMs;
    this.tell(report);
  }
}

/** Of two reports with the same requests: whether they say the same. */
function sameNumbers(a: DataReport, b: DataReport): boolean {
  const numbers = ({ unacknowledged, lastIndexes, freeBytes, mostPlaces }: DataReport): string =>
    JSON.stringify([unacknowledged, lastIndexes, freeBytes, mostPlaces]);
  return numbers(a) === numbers(b);
}

/**
 * Where the memory of a node is (data-plane.ts, ECC_BYTES). Exact: segments and shards are of one pool.
 * @param k data positions of a group
 */
export function statsOf(replicas: Iterable<Replica>, k: number, memory: NodeMemory | undefined): DataStats {
  const bytesFor = { live: 0, dead: 0, index: 0, parity: 0, tail: 0, other: 0 };
  let keys = 0;
  for (const replica of replicas) {
    bytesFor.parity += replica.parity?.heldBytes ?? 0;
    for (let position = 0; position < k; position++) {
      const state = replica.state(position);
      if (state === undefined) continue;
      const primary = replica.primary(position);
      if (primary?.serving === true) keys += primary.store.values.keyCount;
      bytesFor.index += state.store.index.heldBytes;
      bytesFor.tail += state.log.heldBytes;
      for (const segment of state.store.table.all()) {
        if (!segment.isRaw) continue;
        if (primary === undefined) bytesFor.tail += segment.heldBytes;
        else {
          bytesFor.live += segment.liveBytes;
          bytesFor.dead += segment.length - segment.liveBytes;
        }
      }
    }
  }
  const { live, dead, index, parity, tail } = bytesFor;
  const bytes = memory?.heldBytes ?? 0;
  const told: EccBytes = { ...bytesFor, other: bytes - live - dead - index - parity - tail };
  return { keys, bytes, bytesFor: told };
}
