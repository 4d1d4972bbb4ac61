/** Formats an estimate for people: the data, the machines and bills of all shapes, the plan, and the recommendation. */
import { amount, dollars, formatBytes } from '../../base/amounts.js';
import { counted, type OmissionReport } from '../../base/omission-report.js';
import type { Estimate, ShapeEstimate } from '../../transfer/estimate/estimate.js';
import type { Bill } from '../../transfer/estimate/pricing.js';
import type { ValkeyPlan } from '../../transfer/estimate/purchase.js';
import type { ReadBill } from '../../transfer/estimate/read-traffic.js';
import { purchaseLines, recommendationLines } from './purchase-lines.js';
import { narrowTable } from './tables.js';

const HEAD = ['Cluster', 'Failures', 'Machines', 'In use', 'Per machine', 'To buy', 'Cores'];
const BILL_HEAD = ['Monthly bill', 'Memory', 'Cores', 'Disks', 'Server traffic', 'Read traffic', 'Total'];

export function estimateLines(estimate: Estimate, leftOut: OmissionReport): readonly string[] {
  const { shapes, singleValkey, plan, expiredKeys, keysExpiredSinceSave, sourceBytes } = estimate;
  const { rival } = plan;
  const valkey = singleValkey === null ? [] : [singleValkey, ...estimate.valkey];
  const rivals =
    rival === null || valkey.some(({ replicas }) => replicas === rival.replicas) ? valkey : [...valkey, rival];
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
    narrowTable(HEAD, [...shapes.map(rowOf), ...rivals.map(valkeyRowOf)]),
    ...shapes.flatMap((shape) =>
      shape.problem === null ? [] : [`The data would NOT fit ${nameOf(shape, ' on ')}, because ${shape.problem}.`],
    ),
    '',
    narrowTable(BILL_HEAD, [
      ...shapes
        .filter(({ problem }) => problem === null)
        .map((shape) => billRowOf(nameOf(shape), shape.bill, shape.reads)),
      ...rivals.flatMap(valkeyBillRowsOf),
    ]),
    '',
    ...assumptionLines(estimate),
    '',
    ...purchaseLines(estimate),
    '',
    ...recommendationLines(estimate),
    ...notes.map((note) => `note: ${note}`),
    ...(omissions.length === 0
      ? []
      : [
          `note: dcache cannot hold the following${sourceBytes === null ? '' : ', which only the figures for Valkey include'}:`,
        ]),
    ...omissions.map((line) => `  ${line}`),
  ];
}

function dataLines(estimate: Estimate): readonly string[] {
  const { keys, sampledKeys, sourceBytes, storedBytes, uncompressedBytes, compression } = estimate;
  const sampled = sampledKeys === 0 ? '' : `, ${sampledKeys < keys ? amount(sampledKeys) : 'all'} sampled`;
  const inValkey = sourceBytes === null ? '' : ` Valkey takes ${formatBytes(sourceBytes)}, without replicas.`;
  const savedPercent = uncompressedBytes === 0 ? 0 : Math.round(100 * (1 - storedBytes / uncompressedBytes));
  const saving = compression === 'off' ? 'is off' : savedPercent > 0 ? `saves ${savedPercent}%` : 'saves nothing';
  return [
    `${keysText(keys)}${sampled}.${inValkey}`,
    `One copy takes ${formatBytes(storedBytes)} in dcache, where compression ${saving}.`,
    ...Object.entries(estimate.types).map(
      ([type, each]) =>
        `  ${type}: ${keysText(each.keys)}, ${each.storedBytes === null ? 'not sampled' : formatBytes(each.storedBytes)}`,
    ),
  ];
}

const keysText = (count: number): string => `${amount(count)} ${count === 1 ? 'key' : 'keys'}`;

const nameOf = ({ nodes, k, m }: ShapeEstimate, joint = ', '): string =>
  `${k === null ? 'raft' : `RS(${k},${m})`}${joint}${counted(nodes, 'node', 'nodes')}`;

function rowOf(shape: ShapeEstimate): readonly string[] {
  const { nodes, toleratedFailures, totalBytes, machineBytes, purchaseBytes, cores } = shape;
  const sizes = [totalBytes, machineBytes, purchaseBytes].map(formatBytes);
  return [nameOf(shape), String(toleratedFailures), String(nodes), ...sizes, String(nodes * cores)];
}

function valkeyRowOf(valkey: ValkeyPlan): readonly string[] {
  const { replicas, machines, totalBytes, machineBytes, purchaseBytes, cores } = valkey;
  const sizes = [totalBytes, machineBytes, purchaseBytes].map(formatBytes);
  return [valkeyNameOf(valkey), String(replicas), String(machines), ...sizes, String(machines * cores)];
}

const valkeyNameOf = ({ replicas }: ValkeyPlan): string =>
  `Valkey, ${replicas === 0 ? 'no replica' : counted(replicas, 'replica', 'replicas')}`;

function billRowOf(name: string, { memory, cpu, disk, traffic }: Bill, reads: ReadBill): readonly string[] {
  return [name, ...[memory, cpu, disk, traffic, reads.traffic, reads.total].map(dollars)];
}

function valkeyBillRowsOf(valkey: ValkeyPlan): readonly (readonly string[])[] {
  const { primary, replica } = valkey.readsFrom;
  return [
    billRowOf(valkeyNameOf(valkey), valkey.bill, primary),
    ...(replica.traffic < primary.traffic ? [billRowOf('  with replica reads', valkey.bill, replica)] : []),
  ];
}

function assumptionLines({ prices, persist, valkeyHeadroomPercent, plan }: Estimate): readonly string[] {
  const { memoryPrice, corePrice, diskPrice, diskThroughput, throughputPrice, trafficPrice } = prices;
  const valkeyDisk = persist === 'off' ? 'no disk' : 'a disk for two snapshots, but no append-only file';
  const nearHitRatio = plan.workload?.nearHitRatio ?? 0;
  return [
    `Assumed prices: $${memoryPrice} per GiB and month (--memory-price), $${corePrice} per core and month (--core-price),`,
    `$${diskPrice} per GiB of disk and month (--disk-price), and $${trafficPrice} per GB between zones (--traffic-price).`,
    ...((plan.load?.diskTrafficBytes ?? 0) > 0
      ? [
          `A disk has ${formatBytes(diskThroughput)}/s (--disk-throughput), and more costs $${throughputPrice} per MiB/s and month (--throughput-price).`,
        ]
      : []),
    `A Valkey machine has ${valkeyHeadroomPercent}% free (--valkey-headroom), and ${valkeyDisk}.`,
    ...((plan.machinesByZone?.length ?? 1) === 1
      ? ['All machines are assumed to be in one zone, where traffic is free; otherwise give --zones.']
      : [
          'The request rates are assumed to last all month, from clients in all zones. What they write is left out on both sides.',
          "Replica reads stay in the client's own zone if it has a copy, and may be stale. dcache reads only from primaries.",
        ]),
    ...(nearHitRatio > 0
      ? [`A cache in the clients answers ${amount(100 * nearHitRatio)}% of the reads on both sides (--near-hit-ratio).`]
      : []),
  ];
}
