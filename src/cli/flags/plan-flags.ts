/** Defines the flags with which `estimate` plans a purchase, and turns them into cluster shapes and settings. */
import { Flags, type Interfaces } from '@oclif/core';
import type { CompressionRules } from '../../actors/compression/compressed-writes.js';
import { invalid } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { nearestPolicyHint, POLICY_NAMES, policyNamed } from '../../core/store/reclaim/eviction-policy.js';
import { resolveConfig } from '../../node/config/config.js';
import { parseBytes } from '../../node/config/option-checks.js';
import { resolveWorkers } from '../../node/workers/worker-options.js';
import type { Shape } from '../../transfer/estimate/cluster-memory.js';
import { type PlanOptions, USUAL_SHAPES } from '../../transfer/estimate/estimate.js';
import { VALKEY_HEADROOM_PERCENT } from '../../transfer/estimate/purchase.js';
import { codeForZones, MIN_ZONES } from '../../transfer/estimate/zones.js';
import { codeFlags, compressionFlags, nodeOptions, shapeFlags } from './node-flags.js';

export const planFlags = {
  mode: shapeFlags.mode,
  nodes: shapeFlags.nodes,
  ...codeFlags,
  ...compressionFlags,
  zones: Flags.integer({
    description: 'number of zones; from three on, the default code survives one',
    min: 1,
    max: LIMITS.maxNodes,
    helpValue: 'N',
  }),
  workers: Flags.integer({ description: 'workers per machine [default: as many as needed]', min: 1, helpValue: 'N' }),
  eviction: Flags.string({ description: 'eviction policy; lru needs the least headroom', helpValue: 'POLICY' }),
  persist: Flags.string({
    description: 'persistence, which decides the disk space',
    helpValue: 'off|stop|everysec|always',
  }),
  reads: Flags.integer({ description: 'peak reads per second [default: those of a server]', min: 0, helpValue: 'N' }),
  writes: Flags.integer({ description: 'peak writes per second [default: those of a server]', min: 0, helpValue: 'N' }),
  'value-size': Flags.string({
    description: 'bytes per request, like 2kb [default: the mean value]',
    helpValue: 'SIZE',
  }),
  'valkey-headroom': Flags.integer({
    description: 'share of a Valkey machine that stays free for fragmentation, forks and buffers',
    default: VALKEY_HEADROOM_PERCENT,
    min: 0,
    max: 90,
    helpValue: 'PERCENT',
  }),
};

type PlanFlags = Omit<Interfaces.InferredFlags<typeof planFlags>, 'json'>;

export interface PlanRequest extends PlanOptions {
  readonly shapes: readonly Shape[];
  readonly rules: CompressionRules;
}

/** Rejects with CONFIG_INVALID or INVALID_ARGUMENT. */
export async function planRequestOf(flags: PlanFlags): Promise<PlanRequest> {
  const { mode, nodes, k, m, zones, workers } = flags;
  const persist = flags.persist?.toLowerCase();
  const passedOn = { persist, compression: flags.compression, 'compression-except': flags['compression-except'] };
  // The settings are those of a node, and are validated in the same way.
  const { founders, ecc, compression } = resolveConfig(await nodeOptions({ mode, nodes, k, m, ...passedOn }), 1);
  let chosen: Shape = { nodes: founders.length, code: ecc && { k: ecc.k, m: ecc.m } };
  if (ecc !== undefined && k === undefined && m === undefined && zones !== undefined && zones >= MIN_ZONES) {
    const code = codeForZones(zones, nodes);
    chosen = { nodes: nodes ?? code.k + code.m, code };
  }
  if (workers !== undefined && workers > 1) {
    if (ecc === undefined) throw invalid('--workers needs ecc mode');
    resolveWorkers({ workers }, chosen.nodes);
  }
  const common = { zones, workers, eviction: evictionOf(flags) };
  const isOnly = [mode, nodes, k, m, zones, workers].some((flag) => flag !== undefined);
  return {
    shapes: (isOnly ? [chosen] : USUAL_SHAPES).map((shape) => ({ ...shape, ...common })),
    planned: { ...chosen, ...common },
    // Dictionaries would reach the disk, so a cluster that persists nothing does not compress by default.
    rules: { ...compression, isOn: compression.isOn ?? persist !== 'off' },
    settings: Object.fromEntries(
      Object.entries(passedOn).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
    ),
    valueBytes: valueBytesOf(flags),
    valkeyHeadroomPercent: flags['valkey-headroom'],
  };
}

function evictionOf({ eviction }: PlanFlags): Shape['eviction'] {
  if (eviction === undefined) return undefined;
  const policy = policyNamed(eviction.toLowerCase());
  if (policy !== undefined) return policy;
  throw invalid(
    `--eviction is "${eviction}"; it must be one of ${POLICY_NAMES.join(', ')}${nearestPolicyHint(eviction)}`,
  );
}

function valueBytesOf({ 'value-size': text }: PlanFlags): number | undefined {
  if (text === undefined) return undefined;
  const bytes = parseBytes(text);
  if (bytes !== undefined && bytes <= LIMITS.maxValueBytes) return bytes;
  throw invalid(`--value-size is "${text}"; it must be a size like 2kb, of at most ${LIMITS.maxValueBytes} bytes`);
}
