/**
 * Sends requests at a fixed rate from a client that is unaware of cluster changes. Each request is counted in the phase
 * in which it was due.
 */
import { asDcacheError } from '../../../src/base/errors.js';
import { Latencies } from '../../../src/bench/measure/latencies.js';
import { openLoop, closedLoop, type SendOne } from '../../../src/bench/measure/load.js';
import type { DcacheConnection } from '../../../src/bench/run/cache-connection.js';
import { execute, inBatches } from '../../../src/bench/run/requests.js';
import { KEY_BYTES, keyOf, Values } from '../../../src/bench/workload/entries.js';
import { KeySpace, RequestStream } from '../../../src/bench/workload/request-stream.js';
import type { Workload } from '../../../src/bench/workload/workloads.js';

const SEED = 1;

export interface PhaseStats {
  readonly phase: string;
  readonly seconds: number;
  readonly requests: number;
  /** The failures by error code. */
  readonly failed: Readonly<Record<string, number>>;
  /** The number of written keys that were missing. */
  readonly missing: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

/** Writes all keys of the workload. */
export async function fillWith({ client }: DcacheConnection, { keys, valueBytes }: Workload): Promise<void> {
  const values = new Values(valueBytes);
  await inBatches(keys, KEY_BYTES + valueBytes, {}, (numbers) =>
    client.mset(numbers.map((n) => [keyOf(n), values.of(n)] as const)),
  );
}

export class Phase {
  readonly name: string;
  readonly latencies = new Latencies();
  readonly failed = new Map<string, number>();
  readonly startedAtMs = performance.now();
  missing = 0;
  endedAtMs = NaN;

  constructor(name: string) {
    this.name = name;
  }

  figures(): PhaseStats {
    const { latencies, failed, missing, name } = this;
    return {
      phase: name,
      seconds: (this.endedAtMs - this.startedAtMs) / 1000,
      requests: latencies.count,
      failed: Object.fromEntries(failed),
      missing,
      p50Ms: latencies.at(50),
      p99Ms: latencies.at(99),
      maxMs: latencies.at(100),
    };
  }
}

export class SteadyLoad {
  private readonly stream: RequestStream;
  private readonly keys: KeySpace;
  private readonly values: Values;
  private readonly connection: DcacheConnection;
  private readonly phases: Phase[] = [];
  private readonly controller = new AbortController();
  private running: Promise<void> = Promise.resolve();

  /** Requires that all keys of the workload have been written. */
  constructor(connection: DcacheConnection, workload: Workload) {
    this.connection = connection;
    this.keys = new KeySpace(workload.keys);
    this.values = new Values(workload.valueBytes);
    this.stream = new RequestStream(workload, this.keys, SEED);
  }

  /** Measures the requests per second of that many closed-loop clients. Rejects if a request fails. */
  async capacity(clients: number, ms: number): Promise<number> {
    const startedAtMs = performance.now();
    let answered = 0;
    await closedLoop(clients, { endsAtMs: startedAtMs + ms }, async () => {
      await this.sendNext();
      answered++;
    });
    return (answered * 1000) / (performance.now() - startedAtMs);
  }

  /** Sends requests until `stop`. */
  start(perSecond: number, phase: string): void {
    this.enter(phase);
    const span = { endsAtMs: Infinity, signal: this.controller.signal };
    this.running = openLoop(perSecond, performance.now(), span, this.sendOne);
  }

  /** Assigns the requests that are due from now on to that phase. */
  enter(phase: string): void {
    const next = new Phase(phase);
    const last = this.phases.at(-1);
    if (last !== undefined) last.endedAtMs = next.startedAtMs;
    this.phases.push(next);
  }

  /** Resolves when the last request has finished. */
  async stop(): Promise<readonly PhaseStats[]> {
    const last = this.phases.at(-1);
    if (last !== undefined) last.endedAtMs = performance.now();
    this.controller.abort();
    await this.running;
    return this.phases.map((phase) => phase.figures());
  }

  private readonly sendOne: SendOne = async (dueMs) => {
    const phase = this.phases.findLast(({ startedAtMs }) => startedAtMs <= dueMs) ?? this.phases[0];
    if (phase === undefined) return;
    try {
      phase.missing += await this.sendNext();
    } catch (error) {
      const { code } = asDcacheError(error);
      phase.failed.set(code, (phase.failed.get(code) ?? 0) + 1);
    }
    // A failed request has also kept its caller waiting.
    phase.latencies.record(performance.now() - dueMs);
  };

  private sendNext(): Promise<number> {
    return execute(this.connection, this.stream.next(), this.values, this.keys);
  }
}
