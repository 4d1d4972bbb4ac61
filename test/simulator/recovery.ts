/**
 * Runs the liveness phase. All faults are healed, so within a bound every client gets a reply, keys expire with their
 * TTL, absolute times follow corrected clocks, all nodes are voters again, and all have applied the same entries and
 * have the same state.
 */
import type { SimClient } from './client.js';
import { MAX_RETRIES } from './store-client.js';
import type { WorkloadRun } from './workloads/workload-run.js';
import type { World } from './world.js';
import { pause } from './administrator.js';

/**
 * This exceeds every timeout of a node, of which joining is the longest, so that requests lost before the healing have
 * timed out.
 */
const TIMEOUT_MS = 60_000;
/** Under the smallest flow limits, a follower that lags catches up by one entry per round trip. */
const MS_PER_ENTRY = 50;
const POLL_INTERVAL_MS = 100;
const OPERATIONS_PER_CLIENT = 3;
const PAUSE_MS = 50;

export interface Recovery {
  readonly isFinished: boolean;
  /** Returns what has not happened within the bound, or undefined. */
  readonly problem: string | undefined;
}

export function recover(world: World, clients: readonly SimClient[], workloads: readonly WorkloadRun[]): Recovery {
  const { time } = world;
  const backlogs = world.nodes.map(({ disk }) => world.invariants.commitIndex - disk.durableLastIndex);
  const deadlineMs = time.nowMs + TIMEOUT_MS + MS_PER_ENTRY * Math.max(0, ...backlogs);
  const state = { isFinished: false, problem: undefined as string | undefined };
  let unanswered = clients.length;
  const checked = Promise.all(workloads.map((workload) => workload.finish()));
  for (const [number, client] of clients.entries()) {
    const keys = world.mode.keysToRead.filter((_, i) => i % clients.length === number);
    void serve(world, client, keys)
      // The last of these checks steps the clocks.
      .then(() => checked)
      .then(() => (number === 0 ? client.observeExpiry(MAX_RETRIES) : undefined))
      .then(() => (number === 0 ? client.observeScriptExpiry(false, MAX_RETRIES) : undefined))
      .then(() => (number === 0 ? client.observeScriptExpiry(true, MAX_RETRIES) : undefined))
      .then(() => (number === 0 ? client.checkAbsoluteTime(MAX_RETRIES) : undefined))
      .then(() => unanswered--);
  }
  void world.transactions.finish();
  const check = (): void => {
    // This is always checked, because nodes whose memory limit cannot hold their share end the run and refuse all
    // requests.
    const divergence =
      world.mode.divergence() ??
      world.users.divergence(world.nodes.map(({ host }) => host)) ??
      world.discovery.divergence();
    const unfinished = workloads.find((workload) => workload.problem !== undefined);
    const problem =
      (unfinished && `${unfinished.name}: ${unfinished.problem}; ${divergence ?? 'the cluster has converged'}`) ??
      (unanswered > 0 ? `${unanswered} clients wait for an answer` : (divergence ?? world.transactions.problem));
    if (problem !== undefined && time.nowMs < deadlineMs) {
      time.after(POLL_INTERVAL_MS, check);
      return;
    }
    if (problem === undefined) world.mode.checkAtEnd();
    state.isFinished = true;
    state.problem = problem;
  };
  time.after(POLL_INTERVAL_MS, check);
  return state;
}

/**
 * Runs until several consecutive operations have succeeded. An election may make some fail, so it retries. A full
 * cluster refuses writes, so the client deletes the keys that it could not write, which frees memory.
 */
async function serve(world: World, client: SimClient, keys: readonly string[]): Promise<void> {
  for (const key of keys) {
    // Requests for lost data are refused at once, until the loss has been declared.
    while ((await client.perform({ key, input: { type: 'get' } }, MAX_RETRIES)) !== 'done')
      await pause(world, PAUSE_MS);
  }
  for (let done = 0; done < OPERATIONS_PER_CLIENT;) {
    const operation = client.drawOperation();
    const outcome = await client.perform(operation, MAX_RETRIES);
    done = outcome === 'done' ? done + 1 : 0;
    if (outcome === 'done') continue;
    await client.perform({ key: operation.key, input: { type: 'delete' } }, MAX_RETRIES);
    await pause(world, PAUSE_MS);
  }
}
