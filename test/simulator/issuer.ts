/** Lets a simulated process give IDs to writes. */
import type { IssuerDeps } from '../../src/actors/data/writes-in-doubt.js';
import { NULL_METRICS } from '../../src/base/metrics.js';

const processCounts = new WeakMap<object, number>();

/** The streams of each process in the world are distinct, without drawing from its random numbers. */
export function issuerIn(world: object, wallMs: () => number): IssuerDeps {
  const count = (processCounts.get(world) ?? 0) + 1;
  processCounts.set(world, count);
  return { firstStream: count * 2 ** 32, metrics: NULL_METRICS, wallMs };
}
