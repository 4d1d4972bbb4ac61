/**
 * Fills and warms up the systems, and alternates between them within each round, so that a slowdown of the machine
 * affects all of them.
 */
import type { Generator } from './generator.js';
import type { Lap, LapResult } from './lap.js';
import type { Operation } from './request-batch.js';
import type { System } from './systems.js';

/** One kind of load. */
export interface Cell {
  readonly operation: Operation;
  /** Requests that a connection sends at once. */
  readonly depth: number;
}

export const CELLS: readonly Cell[] = [1, 16].flatMap((depth) =>
  (['set', 'get'] as const).map((operation) => ({ operation, depth })),
);

/** A young cluster still moves its primaries about, and the Redis protocol has no client that would try a set again. */
const MAX_FILLS = 5;
/** Of each system with each kind of load, however short the turns are: until then nodes run code that is not compiled yet. */
const WARM_UP_MS = 4_000;

export interface Plan {
  readonly rounds: number;
  /** Of one system with one kind of load in one round. */
  readonly lapMs: number;
  readonly connections: number;
  readonly keys: number;
  readonly valueBytes: number;
}

export interface Row extends Cell {
  readonly system: System;
  /** One a round. */
  readonly laps: readonly LapResult[];
}

/** Rejects with the system and what went wrong there; requests that fail one by one are counted instead. */
export async function measure(
  systems: readonly System[],
  plan: Plan,
  generator: Generator,
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<Row[]> {
  const run = async (system: System, cell: Cell, random: Lap['random']): Promise<LapResult> => {
    const { doors, pids, replicas, name } = system;
    const { connections, keys, valueBytes } = plan;
    const shape = { operation: cell.operation, valueBytes, replicas };
    try {
      return await generator.run({ doors, pids, shape, connections, depth: cell.depth, keys, random }, signal);
    } catch (error) {
      signal.throwIfAborted();
      const reason = error instanceof Error ? error.message : String(error);
      throw new Error(`${name}, ${describeCell(cell)}: ${reason}${system.lastWords()}`, { cause: error });
    }
  };

  for (const system of systems) {
    for (let attempt = 1; ; attempt++) {
      say(`filling ${system.name}`);
      const { failed, failure } = await run(system, { operation: 'set', depth: 1 }, undefined);
      if (failed === 0) break;
      const refusal = `${system.name} has failed ${failed} of its first sets: ${failure}`;
      if (attempt === MAX_FILLS) throw new Error(refusal);
      say(refusal);
    }
  }
  say('warming up');
  for (const cell of CELLS) for (const system of systems) await run(system, cell, { seed: 0, ms: WARM_UP_MS });

  const rows = CELLS.flatMap((cell) => systems.map((system) => ({ ...cell, system, laps: [] as LapResult[] })));
  for (let round = 1; round <= plan.rounds; round++) {
    say(`round ${round} of ${plan.rounds}`);
    // The seed is the round's: all systems are asked for the same keys.
    for (const row of rows) row.laps.push(await run(row.system, row, { seed: round, ms: plan.lapMs }));
  }
  return rows;
}

/** "set, 16 in a pipeline" */
export function describeCell({ operation, depth }: Cell): string {
  return depth === 1 ? `${operation}, one at a time` : `${operation}, ${depth} in a pipeline`;
}
