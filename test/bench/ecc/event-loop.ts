/**
 * Measures how late timers fire on the nodes' main threads under the maximum set load, as the nodes report it
 * (`dcache_event_loop_delay_seconds`). Three nodes, the clients and any other processes share the machine, so a
 * runnable thread often waits for a CPU. The kernel reports that wait (proc(5), schedstat), and it is shown alongside.
 */
import { readFileSync } from 'node:fs';
import { closedLoop } from '../../../src/bench/measure/load.js';
import { bufferCodec, DcacheClient } from '../../../src/index.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { boundOf, delaysSince, loopDelays, sampleCount } from '../shared/loop-delays.js';
import { fill, keyOf, valueOf, type EntrySize } from './entries.js';
import { eccShape, type Code } from './shapes.js';

const SIZE: EntrySize = { keyBytes: 16, valueBytes: 100 };
const KEYS = 20_000;

export interface LoopDelayPlan {
  readonly code: Code;
  readonly inFlight: readonly number[];
  readonly seconds: number;
}

export interface LoopDelayRow extends Code {
  readonly inFlight: number;
  readonly setsPerSecond: number;
  readonly samples: number;
  /** Upper bounds of the buckets that they fall in, ms. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Of the time, in which a main thread was ready to run and had no processor, over all nodes. */
  readonly waitingShare: number;
}

export async function measureLoopDelay(plan: LoopDelayPlan, say: (line: string) => void): Promise<LoopDelayRow[]> {
  const cluster = await ProcessCluster.start(eccShape(plan.code));
  const client = new DcacheClient({ endpoints: cluster.endpoints, codec: bufferCodec, timeoutMs: 20_000 });
  const rows: LoopDelayRow[] = [];
  try {
    await fill(client, SIZE, 0, KEYS);
    for (const inFlight of plan.inFlight) {
      say(`sets, ${inFlight} in flight, ${plan.seconds} s`);
      const [before, waitedBefore] = [await loopDelays(cluster, cluster.founders), waitedSeconds(cluster.pids)];
      let sets = 0;
      await closedLoop(inFlight, { endsAtMs: performance.now() + plan.seconds * 1000 }, async () => {
        sets++;
        await client.set(keyOf(SIZE, sets % KEYS), valueOf(SIZE, sets));
      });
      const [after, waitedAfter] = [await loopDelays(cluster, cluster.founders), waitedSeconds(cluster.pids)];
      const taken = delaysSince(before, after);
      rows.push({
        ...plan.code,
        inFlight,
        setsPerSecond: sets / plan.seconds,
        samples: sampleCount(taken),
        p50Ms: boundOf(taken, 0.5),
        p99Ms: boundOf(taken, 0.99),
        waitingShare: (waitedAfter - waitedBefore) / plan.seconds / cluster.pids.length,
      });
    }
    return rows;
  } finally {
    await client.close();
    await cluster.stop();
  }
}

/** How long the main threads have been waiting for a processor since they began. */
function waitedSeconds(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => {
    const [, waitedNs = '0'] = readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'utf8').split(' ');
    return sum + Number(waitedNs) / 1e9;
  }, 0);
}
