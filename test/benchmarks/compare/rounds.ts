/**
 * Fills and warms up the systems, and alternates between them within each round, so that a slowdown of the machine
 * affects all of them.
 */
import type { LapResult } from '../redis/lap.js';
import type { Operation } from '../redis/request-batch.js';

/** `lanes` senders, each of which sends `depth` requests at once and waits for their replies. */
export interface Load {
  readonly operation: Operation;
  readonly lanes: number;
  readonly depth: number;
}

/** A system together with the client that loads it. */
export interface Target {
  readonly name: string;
  /** Uses random keys for the given time, or each key once if `random` is undefined. */
  run(load: Load, random: { readonly seed: number; readonly ms: number } | undefined): Promise<LapResult>;
}

export interface Row {
  readonly target: Target;
  readonly load: Load;
  /** One lap per round. */
  readonly laps: LapResult[];
}

export interface Plan {
  readonly loads: readonly Load[];
  readonly rounds: number;
  readonly lapMs: number;
  /** The unmeasured time per target and load, during which nodes compile their code. */
  readonly warmUpMs: number;
}

/** A new cluster still moves its primaries, and the load generator does not retry a failed SET. */
const MAX_FILLS = 5;

export async function measure(targets: readonly Target[], plan: Plan, signal: AbortSignal): Promise<Row[]> {
  for (const target of targets) await fill(target);
  const rows = plan.loads.flatMap((load) => targets.map((target): Row => ({ target, load, laps: [] })));
  for (let round = 0; round <= plan.rounds; round++) {
    console.error(round === 0 ? 'warming up' : `round ${round} of ${plan.rounds}`);
    // The order alternates, because a lap inherits some background work from the one before it.
    for (const { target, load, laps } of round % 2 === 0 ? rows : rows.toReversed()) {
      signal.throwIfAborted();
      const lap = await target.run(load, { seed: round, ms: round === 0 ? plan.warmUpMs : plan.lapMs });
      if (round > 0) laps.push(lap);
    }
  }
  return rows;
}

async function fill(target: Target): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    console.error(`filling ${target.name}`);
    const { failed, failure } = await target.run({ operation: 'set', lanes: 50, depth: 1 }, undefined);
    if (failed === 0) return;
    if (attempt === MAX_FILLS) throw new Error(`${target.name} has failed ${failed} of its first SETs: ${failure}`);
  }
}

export function describeLoad({ operation, lanes, depth }: Load): string {
  return `${operation.toUpperCase()}, ${lanes} x ${depth}`;
}
