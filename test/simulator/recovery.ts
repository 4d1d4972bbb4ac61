/**
 * Runs the liveness phase. All faults are healed, so within a bound every client gets a reply, keys expire with their
 * TTL, absolute times follow corrected clocks, all nodes are voters again, and all have applied the same entries and
 * have the same state.
 */
import type { SimClient } from './client.js';
import { HASH_KEYS } from './hashes.js';
import type { World } from './world.js';
import { pause } from './administrator.js';

/** Longer than any timeout of a node (joining waits longest), so that what was lost before the heal has been given up. */
const BOUND_MS = 60_000;
const LOOK_EVERY_MS = 100;
const MAX_RETRIES = 400;
const OPERATIONS_EACH = 3;
const PAUSE_MS = 50;

export interface Recovery {
  readonly ended: boolean;
  /** What has not come about within the bound; undefined when all has. */
  readonly problem: string | undefined;
}

export function recover(world: World, clients: readonly SimClient[]): Recovery {
  const { time } = world;
  const deadlineMs = time.nowMs + BOUND_MS;
  const state = { ended: false, problem: undefined as string | undefined };
  let unanswered = clients.length;
  for (const [number, client] of clients.entries()) {
    client.stop();
    const keys = world.mode.keysToRead.filter((_, i) => i % clients.length === number);
    void serve(world, client, keys)
      .then(() => (number === 0 ? client.seeOneExpire(MAX_RETRIES) : undefined))
      .then(() => (number === 0 ? client.seeScriptExpire(false, MAX_RETRIES) : undefined))
      .then(() => (number === 0 ? client.seeScriptExpire(true, MAX_RETRIES) : undefined))
      .then(() => (number === 0 ? client.checkAbsoluteTime(MAX_RETRIES) : undefined))
      .then(() => unanswered--);
  }
  void world.queue.finish();
  void world.transactions.finish();
  const look = (): void => {
    // Asked in any case: nodes whose cap cannot hold their part end the run, and refuse what the clients try.
    const disagreement =
      world.mode.disagreement() ??
      world.users.disagreement(world.nodes.map(({ host }) => host)) ??
      world.discovery.disagreement();
    const problem =
      unanswered > 0
        ? `${unanswered} clients wait for an answer`
        : (disagreement ?? world.queue.problem ?? world.transactions.problem);
    if (problem !== undefined && time.nowMs < deadlineMs) {
      time.after(LOOK_EVERY_MS, look);
      return;
    }
    if (problem === undefined) world.mode.checkAtEnd();
    state.ended = true;
    state.problem = problem;
  };
  time.after(LOOK_EVERY_MS, look);
  return state;
}

/**
 * Until some operations in a row have been done. What an election interrupts is refused or unknown, so it tries on. A full cluster refuses
 * writes, and deletes make room again: so the client deletes what it could not write.
 */
async function serve(world: World, client: SimClient, keys: readonly string[]): Promise<void> {
  for (const key of keys) {
    // What is lost is refused at once, until it has been given up.
    while ((await client.perform({ key, input: { type: 'get' } }, MAX_RETRIES)) !== 'done')
      await pause(world, PAUSE_MS);
  }
  if (world.parameters.workload.hashesPercent > 0) {
    for (const hash of HASH_KEYS) await client.performHash(world.hashes.readAll(hash), MAX_RETRIES);
  }
  for (let done = 0; done < OPERATIONS_EACH;) {
    const operation = client.drawOperation();
    const outcome = await client.perform(operation, MAX_RETRIES);
    done = outcome === 'done' ? done + 1 : 0;
    if (outcome === 'done') continue;
    await client.perform({ key: operation.key, input: { type: 'delete' } }, MAX_RETRIES);
    await pause(world, PAUSE_MS);
  }
}
