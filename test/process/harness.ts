/**
 * The harness for integration tests with real processes. Each test has its own directory and ports, and all its
 * processes are terminated when it ends, whatever the outcome.
 */
import { test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { DcacheClient } from '../../src/client/client.js';
import type { NodeReport } from '../../src/service/reports/cluster-report.js';
import type { ChildOptions } from '../support/child.js';
import { ProcessCluster, type ClusterShape } from '../support/process-cluster.js';
import { retryTransient } from '../support/retry-transient.js';
import { runInProcess } from '../support/run-in-process.js';

/** This allows for a busy machine, and exceeds any single wait. On an idle machine a scenario takes a few seconds. */
export const SCENARIO_TIMEOUT_MS = 900_000;

/** The `cluster` commands that finish quickly, as all `kv` and `user` commands do. */
const QUERY_COMMANDS = ['status', 'map', 'quarantine'];

const RAFT_OF_THREE: ClusterShape = { mode: 'raft', nodes: 3 };

export interface CliResult {
  readonly exitCode: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export class Scenario extends ProcessCluster {
  protected readonly clients: DcacheClient[] = [];

  /**
   * Runs a command to completion, against the scenario's nodes unless `args` name endpoints or start something. Quick
   * commands run in this process unless `options` need a separate one, because starting a process takes longer than
   * most of them.
   */
  async cli(args: readonly string[], options?: Partial<ChildOptions>): Promise<CliResult> {
    const isQuery =
      args[0] === 'kv' || args[0] === 'user' || args[0] === 'top' || (args[0] === 'cluster' && args[1] !== 'start');
    const named = args.includes('--endpoints') || this.plans.size === 0;
    const all = isQuery && !named ? [...args, '--endpoints', this.endpoints.join(',')] : args;
    if (options === undefined && this.runsInProcess(args)) return runInProcess(all, { cwd: this.folder });
    const child = this.spawn(`dcache ${args.join(' ')}`, all, options);
    const { exitCode } = await child.exited;
    return { exitCode, stdout: child.stdout, stderr: child.stderr };
  }

  protected runsInProcess([topic = '', command = '']: readonly string[]): boolean {
    return ['kv', 'user'].includes(topic) || (topic === 'cluster' && QUERY_COMMANDS.includes(command));
  }

  /** Creates a library client for the named nodes, or for all. It is closed at the end of the scenario. */
  client(...ids: string[]): DcacheClient {
    const endpoints = ids.length > 0 ? ids.map((id) => this.planOf(id).client) : this.endpoints;
    const client = new DcacheClient({ endpoints, timeoutMs: 10_000, ...this.credentials });
    this.clients.push(client);
    return client;
  }

  /** Waits until these nodes, or all, have applied the same entries in raft mode. */
  async untilEqual(...ids: string[]): Promise<readonly NodeReport[]> {
    const wanted = ids.length > 0 ? ids : [...this.plans.keys()];
    return this.until(`${wanted.join(', ')} have the same applied index`, async () => {
      const report = await this.status(wanted[0] ?? '');
      const rows = report?.nodes.filter((node) => wanted.includes(node.nodeId) && node.up) ?? [];
      const [first] = rows;
      if (first === undefined || rows.length < wanted.length) return undefined;
      return rows.every(({ applied, keys }) => applied === first.applied && keys === first.keys) ? rows : undefined;
    });
  }

  /** Waits until every node holds this many compression dictionaries. */
  async untilDictionaries(count: number): Promise<void> {
    for (const { id, http } of this.plans.values()) {
      await this.until(`${id} has ${count} dictionaries`, async () =>
        (await (await fetch(`http://${http}/metrics`)).text()).includes(`\ndcache_compression_dictionaries ${count}\n`),
      );
    }
  }

  /** Kills all processes at once, including paused ones. */
  async close(): Promise<void> {
    const closed = this.clients.map((client) => client.close());
    await this.stop();
    await Promise.all(closed);
  }
}

/**
 * Defines a test with three nodes in raft mode. The scenarios of one file may run concurrently (`maxConcurrency` in the
 * configuration).
 */
export function scenario(name: string, run: (scenario: Scenario) => Promise<void>): void {
  test.concurrent(name, { timeout: SCENARIO_TIMEOUT_MS }, () => runScenario(run));
}

/** For the scenarios that cannot run beside others. */
export async function runScenario(
  run: (scenario: Scenario) => Promise<void>,
  shape: ClusterShape = RAFT_OF_THREE,
): Promise<void> {
  const scenario = new Scenario(shape);
  try {
    await run(scenario);
  } finally {
    await scenario.close();
  }
}

/** Sets a key, and retries transient failures. To assert that a write succeeds at once, use the client directly. */
export async function setText(client: DcacheClient, key: string, value: string): Promise<number> {
  return (await retryTransient(() => client.set(key, value))).version;
}

/** Reads all these keys, and retries those that time out on a busy machine. */
export function readAll(
  scenario: Scenario,
  client: DcacheClient,
  keys: readonly string[],
): Promise<readonly (string | undefined)[]> {
  return scenario.until('all keys are read', () =>
    client.mget(keys).catch((error: unknown) => {
      if (error instanceof DcacheError && (error.retryable || error.code === 'DEADLINE_EXCEEDED')) return undefined;
      throw error;
    }),
  );
}

/** Reads a key, and retries transient failures. Returns undefined if there is no such key. */
export function getText(client: DcacheClient, key: string): Promise<string | undefined> {
  return retryTransient(() => client.get(key));
}
