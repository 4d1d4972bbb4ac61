/** Formats an estimate for people: the data, a table of shapes, and in words where dcache would and would not win. */
import { amount, formatBytes } from '../../base/amounts.js';
import { counted, type OmissionReport } from '../../base/omission-report.js';
import { PEAK_OVERHEAD_BYTES } from '../../node/memory/memory-limit.js';
import { purchaseLines } from './purchase-lines.js';
import { narrowTable } from './tables.js';
import type { Estimate, ShapeEstimate, ValkeyEstimate } from '../../transfer/estimate/estimate.js';

const HEAD = ['Cluster', 'Failures', 'In use', '--max-memory', 'Per machine', 'To buy', 'Ratio'];
const MIB = 1024 ** 2;
const CONJUNCTION = new Intl.ListFormat('en-GB');

export function estimateLines(estimate: Estimate, leftOut: OmissionReport): readonly string[] {
  const { shapes, valkey, valkeyHeadroomPercent, expiredKeys, keysExpiredSinceSave, sourceBytes } = estimate;
  const omissions = leftOut.lines();
  const notes = [...estimate.notes];
  if (expiredKeys > 0)
    notes.push(`${counted(expiredKeys, 'key', 'keys')} had expired when the file was saved: not included`);
  if (keysExpiredSinceSave > 0) {
    const keys = counted(keysExpiredSinceSave, 'key has', 'keys have');
    notes.push(`${keys} expired since the file was saved: included on both sides, but a restore would skip them`);
  }
  return [
    ...dataLines(estimate),
    '',
    narrowTable(HEAD, [...shapes.map(rowOf), ...valkey.map(valkeyRowOf)]),
    '',
    `A dcache machine has --max-memory, which allows for overwrites, ${PEAK_OVERHEAD_BYTES / MIB} MiB per worker, and 10% free.`,
    `A Valkey machine has ${valkeyHeadroomPercent}% free. The ratio compares the memory to buy for as many failures.`,
    ...verdictLines(estimate),
    '',
    ...purchaseLines(estimate),
    ...notes.map((note) => `note: ${note}`),
    ...(omissions.length === 0
      ? []
      : [
          `note: dcache cannot hold the following${sourceBytes === null ? '' : ', which only the figure for Redis includes'}:`,
        ]),
    ...omissions.map((line) => `  ${line}`),
  ];
}

function dataLines(estimate: Estimate): readonly string[] {
  const { keys, sampledKeys, sourceBytes, storedBytes, uncompressedBytes, compression } = estimate;
  const inRedis = sourceBytes === null ? '' : ` Redis uses ${formatBytes(sourceBytes)}, without replicas.`;
  const savedPercent = uncompressedBytes === 0 ? 0 : Math.round(100 * (1 - storedBytes / uncompressedBytes));
  const saving = compression === 'off' ? 'is off' : savedPercent > 0 ? `saves ${savedPercent}%` : 'saves nothing';
  return [
    `${keysText(keys)}, ${sampledKeys < keys ? amount(sampledKeys) : 'all'} sampled.${inRedis}`,
    `One copy takes ${formatBytes(storedBytes)} in dcache, where compression ${saving}.`,
    ...Object.entries(estimate.types).map(
      ([type, each]) =>
        `  ${type}: ${keysText(each.keys)}, ${each.storedBytes === null ? 'not sampled' : formatBytes(each.storedBytes)}`,
    ),
  ];
}

const keysText = (count: number): string => `${amount(count)} ${count === 1 ? 'key' : 'keys'}`;

function nameOf({ nodes, k, m }: ShapeEstimate): string {
  return `${k === null ? 'raft' : `RS(${k},${m})`} on ${counted(nodes, 'node', 'nodes')}`;
}

function rowOf(shape: ShapeEstimate): readonly string[] {
  const {
    toleratedFailures,
    totalBytes,
    maxMemoryBytes,
    machineBytes,
    purchaseBytes,
    purchaseRatio: ratio,
    problem,
  } = shape;
  return [
    nameOf(shape).replace(' on ', ', '),
    String(toleratedFailures),
    formatBytes(totalBytes),
    problem === null ? `${maxMemoryBytes / MIB}mb` : 'too large',
    formatBytes(machineBytes),
    formatBytes(purchaseBytes),
    ratio === null ? '-' : ratio < 10 ? ratio.toFixed(2) : '>10',
  ];
}

function valkeyRowOf({ replicas, totalBytes, machineBytes, purchaseBytes }: ValkeyEstimate): readonly string[] {
  const name = `Valkey, ${counted(replicas, 'replica', 'replicas')}`;
  return [
    name,
    String(replicas),
    formatBytes(totalBytes),
    '-',
    formatBytes(machineBytes),
    formatBytes(purchaseBytes),
    '-',
  ];
}

/** Shapes with the same verdict and reason share a sentence. */
function verdictLines(estimate: Estimate): readonly string[] {
  const sentences = new Map<string, { readonly parts: readonly [string, string]; readonly names: string[] }>();
  for (const shape of estimate.shapes) {
    const parts = sentenceAround(shape, estimate);
    if (parts === undefined) continue;
    const { names = [] } = sentences.get(parts.join()) ?? {};
    sentences.set(parts.join(), { parts, names: [...names, nameOf(shape)] });
  }
  const lines = [...sentences.values()].map(({ parts, names }) => parts.join(CONJUNCTION.format(names)));
  return estimate.sourceBytes === null ? [...lines, 'There is no figure for Redis to compare with.'] : lines;
}

/** Returns the words before and after the shape's name. */
function sentenceAround(shape: ShapeEstimate, estimate: Estimate): readonly [string, string] | undefined {
  switch (shape.purchaseVerdict) {
    case 'smaller':
      return ['dcache would save memory with ', '.'];
    case 'similar':
      return ['dcache would take about as much as Redis with ', '.'];
    case 'larger':
      return ['dcache would NOT save memory with ', `: ${reasonOf(shape, estimate)}.`];
    case 'does-not-fit':
      return ['The data would NOT fit ', `, because ${shape.problem}.`];
    case 'unknown':
      return undefined;
  }
}

function reasonOf({ dataBytes, totalBytes, redisBytes, mode }: ShapeEstimate, estimate: Estimate): string {
  const { storedBytes, sourceBytes, types } = estimate;
  // An empty cluster has some bytes of data too.
  if (dataBytes < (redisBytes ?? 0) || storedBytes < (totalBytes - dataBytes) / 100)
    return 'the data set is too small to make up for the overhead of the processes';
  const isLargerCopy = storedBytes > (sourceBytes ?? 0);
  if (isLargerCopy && (types.zset?.storedBytes ?? 0) > storedBytes / 2)
    return 'most of the data is sorted sets, which Redis stores more compactly';
  if (isLargerCopy) return 'Redis stores this data more compactly';
  return mode === 'raft'
    ? 'every node holds a full copy'
    : 'parity and indexes outweigh the saving, as they do for tiny keys, or if much data shares a hash slot';
}
