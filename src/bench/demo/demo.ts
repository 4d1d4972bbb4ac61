/**
 * Implements `dcache demo`, in which a private cluster loses two of five nodes and no data. This module holds the
 * scenario without its presentation: it reports progress through `DemoEvents` and returns the outcome.
 */
import { DcacheError } from '../../base/errors.js';
import { DcacheClient } from '../../client/client.js';
import { bufferCodec } from '../../client/codec.js';
import { isFullyRedundant } from '../../core/cluster/redundancy.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { resolveShape } from '../cluster/shape.js';
import { SpawnedCluster } from '../cluster/spawned-cluster.js';
import { inBatches } from '../run/requests.js';
import { pause } from '../run/stop-signals.js';
import { KEY_BYTES, keyOf, Values } from '../workload/entries.js';

const CODE = { k: 3, m: 2 } as const;
/** The size of a value. Each value begins with its key, so that a value returned for the wrong key is detected. */
const VALUE_BYTES = 256;
const ENTRY_BYTES = KEY_BYTES + VALUE_BYTES;
const VICTIMS = ['n2', 'n4'] as const;
/** The number of keys read right after the kill, enough to cover every partition. */
const PROBED = 500;
const TIMEOUT_MS = 30_000;
const POLL_MS = 150;
const RECOVERY_TIMEOUT_MS = 300_000;

/** Progress events of the demo. A chapter has at most one progress bar, and its facts are reported at its end. */
export interface DemoEvents {
  readonly onChapter: (title: string) => void;
  readonly onProgress: (done: number, total: number, note: string) => void;
  readonly onLoaded: (memory: DemoMemory) => void;
  readonly onFact: (fact: string) => void;
}

export interface DemoMemory {
  readonly values: number;
  /** The size of one copy of the keys and values. */
  readonly payloadBytes: number;
  /** The memory held by all nodes together, including all overhead. */
  readonly heldBytes: number;
  /** The memory that full replication would need to tolerate as many failures, counting only keys and values. */
  readonly replicatedBytes: number;
  readonly copies: number;
}

export interface DemoResult extends DemoMemory {
  readonly nodes: number;
  readonly killed: readonly string[];
  /** The time from the kill until keys of every partition had been read. */
  readonly stallMs: number;
  /** The number of values read with two nodes down, each compared byte by byte. */
  readonly readBack: number;
  readonly writtenMeanwhile: number;
  /** The time from the restart until the cluster was fully redundant again. */
  readonly recoveryMs: number;
  /** The number of values read and compared at the end. */
  readonly verified: number;
}

/**
 * Runs the demo and resolves once the cluster has been stopped and removed. Rejects with INTERNAL if a value is wrong
 * or missing, and with the signal's reason on abort. The cluster is removed in those cases too.
 * @param values The number of values, at least 1.
 */
export async function runDemo(values: number, events: DemoEvents, signal: AbortSignal): Promise<DemoResult> {
  events.onChapter('Starting five nodes as separate processes on this machine');
  const cluster = await SpawnedCluster.start(resolveShape({ mode: 'ecc', ...CODE }), { signal });
  // Every key has one writer, so writes can be retried.
  const options = { codec: bufferCodec, timeoutMs: TIMEOUT_MS, retryUnknownWrites: true };
  const client = new DcacheClient({ endpoints: cluster.endpoints, ...options });
  try {
    events.onFact(
      `They form an RS(${CODE.k},${CODE.m}) cluster: any ${CODE.k} of the ${CODE.k + CODE.m} nodes can serve ` +
        'and rebuild all data.',
    );
    return await new DemoRun(cluster, client, events, signal).run(values);
  } finally {
    await client.close();
    await cluster.stop();
  }
}

class DemoRun {
  private readonly cluster: SpawnedCluster;
  private readonly client: DcacheClient<Buffer>;
  private readonly events: DemoEvents;
  private readonly signal: AbortSignal;
  private readonly noise = new Values(VALUE_BYTES - KEY_BYTES);

  constructor(cluster: SpawnedCluster, client: DcacheClient<Buffer>, events: DemoEvents, signal: AbortSignal) {
    this.cluster = cluster;
    this.client = client;
    this.events = events;
    this.signal = signal;
  }

  async run(values: number): Promise<DemoResult> {
    const { events } = this;
    const more = Math.max(1, Math.floor(values / 10));

    events.onChapter(`Writing ${count(values)} values of ${VALUE_BYTES} bytes`);
    await this.write(0, values);
    const memory = await this.memory(values);
    events.onLoaded(memory);

    events.onChapter(`Killing ${VICTIMS.join(' and ')} (kill -9), which destroys their memory`);
    const stallMs = await this.killVictims(Math.min(PROBED, values));
    events.onFact(`After ${(stallMs / 1000).toFixed(1)} s the other three nodes serve every key.`);

    events.onChapter('Reading and verifying every value with two of five nodes down');
    await this.verify(values);
    events.onFact(
      `All ${count(values)} values are intact. The data of the dead nodes was rebuilt from the parity on the others.`,
    );

    events.onChapter(`Writing ${count(more)} more values in the meantime`);
    await this.write(values, values + more);

    events.onChapter(`Restarting ${VICTIMS.join(' and ')}, which resync from the other nodes`);
    const recoveryMs = await this.recover();
    events.onFact(
      `After ${(recoveryMs / 1000).toFixed(1)} s the cluster is fully redundant: it tolerates two failures again.`,
    );

    events.onChapter('Reading and verifying every value again');
    await this.verify(values + more);
    events.onFact(`All ${count(values + more)} values are intact. Nothing was lost.`);

    const nodes = this.cluster.nodeIds.length;
    const verified = values + more;
    return {
      ...memory,
      nodes,
      killed: VICTIMS,
      stallMs,
      readBack: values,
      writtenMeanwhile: more,
      recoveryMs,
      verified,
    };
  }

  private valueOf(n: number): Buffer {
    return Buffer.concat([keyOf(n), this.noise.of(n)]);
  }

  private async write(from: number, to: number): Promise<void> {
    await this.inBatches(to - from, (numbers) =>
      this.client.mset(numbers.map((n) => [keyOf(from + n), this.valueOf(from + n)] as const)),
    );
  }

  private async verify(values: number): Promise<void> {
    await this.inBatches(values, (numbers) => this.check(numbers));
  }

  private async check(numbers: readonly number[]): Promise<void> {
    const found = await this.client.mget(numbers.map(keyOf));
    const wrong = numbers.find((n, i) => found[i]?.equals(this.valueOf(n)) !== true);
    if (wrong !== undefined)
      throw new DcacheError(
        'INTERNAL',
        `the value of key ${keyOf(wrong).toString()} is not what was set; please report it`,
      );
  }

  private inBatches(total: number, work: (numbers: readonly number[]) => Promise<unknown>): Promise<void> {
    const startedAtMs = performance.now();
    const onProgress = (done: number): void => {
      const perSecond = (done * 1000) / (performance.now() - startedAtMs);
      this.events.onProgress(done, total, `${count(done)} of ${count(total)}, ${count(Math.round(perSecond))}/s`);
    };
    return inBatches(total, ENTRY_BYTES, { signal: this.signal, onProgress }, work);
  }

  /**
   * Measures memory once it has been stable for a moment, so that buffers in flight are not counted as the cost of the
   * values.
   */
  private async memory(values: number): Promise<DemoMemory> {
    let heldBytes = await this.heldBytes();
    for (let same = 0; same < 3;) {
      await pause(POLL_MS, this.signal);
      const now = await this.heldBytes();
      same = now === heldBytes ? same + 1 : 0;
      heldBytes = now;
    }
    const payloadBytes = values * ENTRY_BYTES;
    const copies = CODE.m + 1;
    return { values, payloadBytes, heldBytes, replicatedBytes: copies * payloadBytes, copies };
  }

  private async heldBytes(): Promise<number> {
    return ((await this.cluster.report())?.nodes ?? []).reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** @returns the time in ms until the first `probed` keys had been read. */
  private async killVictims(probed: number): Promise<number> {
    const killedAtMs = performance.now();
    await Promise.all(VICTIMS.map((nodeId) => this.cluster.execute({ type: 'kill', nodeId, atMs: 0 })));
    await this.check(Array.from({ length: probed }, (_, i) => i));
    return performance.now() - killedAtMs;
  }

  private async recover(): Promise<number> {
    const startedAtMs = performance.now();
    for (const nodeId of VICTIMS) await this.cluster.execute({ type: 'restart', nodeId, atMs: 0 });
    for (;;) {
      await pause(POLL_MS, this.signal);
      const report = await this.cluster.report();
      const elapsedMs = performance.now() - startedAtMs;
      const { inSync, places } = shardCountsOf(report);
      if (places > 0) this.events.onProgress(inSync, places, `${inSync} of ${places} shard positions in sync`);
      if (isFullyRedundant(report)) return elapsedMs;
      if (elapsedMs > RECOVERY_TIMEOUT_MS)
        throw new DcacheError(
          'NOT_ENOUGH_NODES',
          `the cluster is not fully redundant ${RECOVERY_TIMEOUT_MS / 1000} s after the restart; please report it`,
        );
    }
  }
}

/** Counts the shard positions, and those that are in sync for the incarnations listed in the report. */
function shardCountsOf(report: ClusterReport | undefined): { readonly inSync: number; readonly places: number } {
  const incarnationByNode = new Map(report?.nodes.map(({ nodeId, ecc }) => [nodeId, ecc?.incarnation]));
  const positions = report?.map?.groups.flatMap((group) => group.positions) ?? [];
  const inSync = positions.filter(
    ({ state, holder, incarnation }) => state === 'in-sync' && incarnationByNode.get(holder) === incarnation,
  );
  return { inSync: inSync.length, places: positions.length };
}

function count(n: number): string {
  return n.toLocaleString('en');
}
