/** Defines the flags with which `estimate` plans a purchase, and turns them into cluster shapes and settings. */
import { Flags, type Interfaces } from '@oclif/core';
import type { CompressionRules } from '../../actors/compression/compressed-writes.js';
import { invalid } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { nearestPolicyHint, POLICY_NAMES, policyNamed } from '../../core/store/reclaim/eviction-policy.js';
import { resolveConfig } from '../../node/config/config.js';
import { SETTINGS } from '../../node/config/settings.js';
import { resolveWorkers } from '../../node/workers/worker-options.js';
import type { Shape } from '../../transfer/estimate/cluster-memory.js';
import { type PlanOptions, USUAL_SHAPES } from '../../transfer/estimate/estimate.js';
import { USUAL_KEY_BYTES } from '../../transfer/estimate/described-sample.js';
import { DEFAULT_PRICES, type Prices, VALKEY_HEADROOM_PERCENT } from '../../transfer/estimate/pricing.js';
import { READ_SOURCES } from '../../transfer/estimate/read-traffic.js';
import { CLIENT_KINDS } from '../../transfer/estimate/request-costs.js';
import { codeForZones, MIN_ZONES } from '../../transfer/estimate/zones.js';
import { codeFlags, compressionFlags, nodeOptions, shapeFlags } from './node-flags.js';
import { parsePercentage, parsePrice, parseRate, parseSize } from './typed-numbers.js';

const MIB = 1024 ** 2;
/** The lower bounds catch a size without its unit. */
const DATA_BYTES = { min: MIB, max: 1024 ** 5 } as const;
const DISK_THROUGHPUT = { min: MIB, max: 1024 ** 4 } as const;
const MAX_HEADROOM_PERCENT = 90;
/** Some reads must reach the servers, or a workload without writes would have no break-even rate. */
const MAX_HIT_PERCENT = 99.9;

const priceFlag = (unit: string, byDefault: number): Interfaces.OptionFlag<string | undefined> =>
  Flags.string({ description: `dollars per ${unit} [default: ${byDefault}]`, helpValue: 'PRICE' });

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
  eviction: Flags.string({
    description: "eviction policy [default: a server's own, or noeviction]",
    helpValue: 'POLICY',
  }),
  persist: Flags.string({
    description: `persistence, which decides the disks, the memory for parity and the CPU time of writes [default: ${SETTINGS.persist.default}]`,
    helpValue: 'off|stop|everysec|always',
  }),
  'data-size': Flags.string({
    description: 'memory of the data in one Valkey, like 200gb; scales the source, or replaces it with --value-size',
    helpValue: 'SIZE',
  }),
  'value-size': Flags.string({
    description: 'bytes per request, like 2kb [default: the mean value]',
    helpValue: 'SIZE',
  }),
  'key-size': Flags.string({
    description: `bytes per key, without a source [default: ${USUAL_KEY_BYTES}]`,
    helpValue: 'SIZE',
  }),
  reads: Flags.string({ description: 'peak reads per second, like 20k [default: those of a server]', helpValue: 'N' }),
  writes: Flags.string({ description: 'peak writes per second [default: those of a server]', helpValue: 'N' }),
  clients: Flags.option({
    description: "whether clients reach each key's primary, or use the plain Redis port [default: cluster]",
    options: CLIENT_KINDS,
  })(),
  'valkey-reads': Flags.option({
    description:
      "whether Valkey's clients read from primaries, or from a replica in their zone, which may be stale [default: primary]",
    options: READ_SOURCES,
  })(),
  'near-hit-ratio': Flags.string({
    description: 'share of the reads that a cache in the client answers, on both sides [default: 0]',
    helpValue: 'PERCENT',
  }),
  'memory-price': priceFlag('GiB and month', DEFAULT_PRICES.memoryPrice),
  'core-price': priceFlag('core and month', DEFAULT_PRICES.corePrice),
  'disk-price': priceFlag('GiB of disk and month', DEFAULT_PRICES.diskPrice),
  'disk-throughput': Flags.string({
    description: `bytes per second of a disk at that price [default: ${DEFAULT_PRICES.diskThroughput / MIB}mb]`,
    helpValue: 'SIZE',
  }),
  'throughput-price': priceFlag('further MiB/s of disk and month', DEFAULT_PRICES.throughputPrice),
  'traffic-price': priceFlag('GB between zones', DEFAULT_PRICES.trafficPrice),
  'valkey-headroom': Flags.string({
    description: 'share of a Valkey machine that stays free for fragmentation, forks and buffers',
    default: String(VALKEY_HEADROOM_PERCENT),
    helpValue: 'PERCENT',
  }),
};

type PlanFlags = Omit<Interfaces.InferredFlags<typeof planFlags>, 'json'>;

export interface PlanRequest extends PlanOptions {
  readonly shapes: readonly Shape[];
  readonly rules: CompressionRules;
  readonly given: Readonly<Record<'reads' | 'writes' | 'dataBytes' | 'keyBytes', number | undefined>>;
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
  const nearHitRatio = nearHitRatioOf(flags);
  if (nearHitRatio > 0 && ecc === undefined) throw invalid('--near-hit-ratio needs ecc mode');
  const common = { zones, workers, eviction: evictionOf(flags) };
  const isOnly = [mode, nodes, k, m, zones, workers].some((flag) => flag !== undefined);
  const rateOf = (flag: 'reads' | 'writes'): number | undefined =>
    flags[flag] === undefined ? undefined : parseRate(flag, flags[flag]);
  const sizeOf = (
    flag: `${'data' | 'value' | 'key'}-size`,
    example: string,
    min: number,
    max: number,
  ): number | undefined => (flags[flag] === undefined ? undefined : parseSize(flag, flags[flag], example, min, max));
  return {
    shapes: (isOnly ? [chosen] : USUAL_SHAPES).map((shape) => ({ ...shape, ...common })),
    planned: { ...chosen, ...common },
    // Dictionaries would reach the disk, so a cluster that persists nothing does not compress by default.
    rules: { ...compression, isOn: compression.isOn ?? persist !== 'off' },
    settings: Object.fromEntries(
      Object.entries(passedOn).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
    ),
    given: {
      reads: rateOf('reads'),
      writes: rateOf('writes'),
      dataBytes: sizeOf('data-size', '200gb', DATA_BYTES.min, DATA_BYTES.max),
      keyBytes: sizeOf('key-size', '40', 1, LIMITS.maxKeyBytes),
    },
    valueBytes: sizeOf('value-size', '2kb', 0, LIMITS.maxValueBytes),
    clients: flags.clients,
    valkeyReads: flags['valkey-reads'],
    nearHitRatio,
    persist: ecc?.persist,
    prices: pricesOf(flags),
    valkeyHeadroomPercent: parsePercentage('valkey-headroom', flags['valkey-headroom'], MAX_HEADROOM_PERCENT),
  };
}

function nearHitRatioOf({ 'near-hit-ratio': text = '0' }: PlanFlags): number {
  return parsePercentage('near-hit-ratio', text, MAX_HIT_PERCENT) / 100;
}

function evictionOf({ eviction }: PlanFlags): Shape['eviction'] {
  if (eviction === undefined) return undefined;
  const policy = policyNamed(eviction.toLowerCase());
  if (policy !== undefined) return policy;
  throw invalid(
    `--eviction is "${eviction}"; it must be one of ${POLICY_NAMES.join(', ')}${nearestPolicyHint(eviction)}`,
  );
}

function pricesOf(flags: PlanFlags): Prices {
  const priceOf = (flag: `${'memory' | 'core' | 'disk' | 'throughput' | 'traffic'}-price`, byDefault: number): number =>
    parsePrice(flag, flags[flag] ?? String(byDefault));
  // A throughput is a size, and may be written as the output shows it.
  const throughput = flags['disk-throughput']?.replace(/\/s$/i, '') ?? String(DEFAULT_PRICES.diskThroughput);
  const prices = {
    memoryPrice: priceOf('memory-price', DEFAULT_PRICES.memoryPrice),
    corePrice: priceOf('core-price', DEFAULT_PRICES.corePrice),
    diskPrice: priceOf('disk-price', DEFAULT_PRICES.diskPrice),
    diskThroughput: parseSize('disk-throughput', throughput, '250mb', DISK_THROUGHPUT.min, DISK_THROUGHPUT.max),
    throughputPrice: priceOf('throughput-price', DEFAULT_PRICES.throughputPrice),
    trafficPrice: priceOf('traffic-price', DEFAULT_PRICES.trafficPrice),
  };
  if (prices.memoryPrice + prices.corePrice === 0) throw invalid('--memory-price or --core-price must be above 0');
  return prices;
}
