/**
 * Draws runs of ecc mode in which plugs are frequent (docs/internals/holes.md). Other runs have few, because their values
 * fill much of a segment, and because some holder is mostly out of sync.
 */
import { MAX_SEGMENTS, SegmentLayout } from '../../../src/core/store/segments/layout.js';
import { scheduledKindsOf } from '../fault-counts.js';
import { drawMixedReleases } from '../mixed-releases.js';
import { Draw } from './draw.js';
import { drawEccParameters, keyNamesIn } from './ecc-parameters.js';
import type { Parameters } from './parameters.js';

const KIB = 1024;
/** The faults come in bursts, between which the groups become whole again. */
const BURST = { everyMs: 2_500, lastsMs: 700, maxDurationMs: 700 } as const;
const KEYS_PER_PARTITION = 40;
const SMALL_SEGMENTS = new SegmentLayout([
  { count: 400, bytes: 4 * KIB },
  { count: MAX_SEGMENTS, bytes: 256 * KIB },
]);

export function drawOverwriteParameters(seed: number): Parameters {
  const seeds = new Draw(seed).stream('clusters');
  // Parity shards can disagree only if there are two.
  const minParity = seed % 4 === 0 ? 1 : 2;
  for (;;) {
    const draw = new Draw(seeds.uint32());
    const drawn = drawEccParameters(draw);
    const { nodes, ecc, safetyMs } = drawn;
    if (ecc === undefined || ecc.code.m < minParity || nodes > 6 || ecc.groupsPerNode > 1 || safetyMs < 4_000) continue;
    const mixedReleases = seed % 5 === 0 ? drawMixedReleases(draw, nodes, safetyMs) : undefined;
    return { ...withOverwrites(draw, drawn, ecc), mixedReleases, isOverwriting: true };
  }
}

function withOverwrites(draw: Draw, drawn: Parameters, ecc: NonNullable<Parameters['ecc']>): Parameters {
  const evicts = drawn.memoryRules.some(({ policy }) => policy !== 'noeviction');
  const keys = KEYS_PER_PARTITION * ecc.code.k;
  const sizes = { maxValueBytes: draw.one('overwritten size', 500, 900, 1_500), largeOneIn: 1 };
  const regular = scheduledKindsOf('ecc');
  return {
    ...drawn,
    workload: {
      ...drawn.workload,
      // A run that evicts keeps the data that exceeds its limit.
      ...(!evicts && { keys, keyNames: keyNamesIn(1, ecc.code, drawn.nodes, keys), ...sizes }),
      clients: 8,
      preloads: true,
      maxThinkMs: evicts ? 12 : 6,
      readPercent: 15,
      conditionPercent: 0,
      writes: { set: 12, append: 1, delete: 1, incr: 0 },
      queueWorkers: 0,
      nearReaders: 0,
      transactionClients: Math.min(1, drawn.workload.transactionClients),
    },
    network: { ...drawn.network, maxDelayMs: Math.min(drawn.network.maxDelayMs, 2) },
    faults: { ...drawn.faults, maxDurationMs: Math.min(drawn.faults.maxDurationMs, BURST.maxDurationMs) },
    schedule: drawn.schedule.filter(
      ({ atMs, fault }) => !regular.includes(fault) || atMs % BURST.everyMs >= BURST.everyMs - BURST.lastsMs,
    ),
    ecc: {
      ...ecc,
      layout: evicts ? ecc.layout : SMALL_SEGMENTS,
      dataLinks: { ...ecc.dataLinks, maxDelayMs: Math.min(ecc.dataLinks.maxDelayMs, 2) },
    },
  };
}
