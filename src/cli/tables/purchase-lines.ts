/** Formats the plan of an estimate: what to buy, how to configure it, and whether Valkey is the better choice. */
import { amount, dollars, formatBytes } from '../../base/amounts.js';
import { counted } from '../../base/omission-report.js';
import { quoted } from '../../base/shell-words.js';
import type { Estimate } from '../../transfer/estimate/estimate.js';
import type { Purchase } from '../../transfer/estimate/purchase.js';

const SECONDS_PER_DAY = 86_400;
const CHOICES = {
  dcache: 'dcache is cheaper',
  valkey: 'Valkey is the better choice',
  unknown: 'There is no recommendation',
};
const CLIENTS = { cluster: 'from cluster clients', plain: 'at the plain ports' };

const row = (name: string, text: string): string => `  ${name.padEnd(15)}${text}`;
const daily = (bytesPerSecond: number): string => formatBytes(bytesPerSecond * SECONDS_PER_DAY);
const percent = (share: number): string => `${amount(Number((100 * share).toPrecision(2)))}%`;

export function purchaseLines({ plan }: Estimate): readonly string[] {
  const { machines, machineBytes, cores, diskBytes, machinesByZone, survivesZone, settings, problem } = plan;
  const each = `${formatBytes(machineBytes)} of memory, ${cores} cores and ${formatBytes(diskBytes)} of disk`;
  const lines = [`Plan: ${counted(machines, 'machine', 'machines')}, each with ${each}.`];
  if (machinesByZone !== null)
    lines.push(
      row('Zones', `${machinesByZone.join(' + ')} machines; ${survivesZone === true ? 'one' : 'NO'} zone may fail`),
    );
  lines.push(...loadLines(plan));
  const flags = Object.entries(settings).map(([name, value]) => `--${name} ${quoted(String(value))}`);
  if (problem === null) lines.push(row('Settings', flags.join(' ')));
  return lines;
}

function loadLines({ workload, load, machinesByZone, settings }: Purchase): readonly string[] {
  if (settings['mode'] === 'raft')
    return [row('Requests', 'not forecast in raft mode, where one core serves them all')];
  if (workload === null || load === null)
    return [row('Requests', 'unknown, so more cores may be needed; give --reads and --writes')];
  const rates = Object.entries(workload.rates)
    .filter(([, rate]) => rate > 0)
    .map(([kind, rate]) => `${amount(rate)} ${kind}`);
  const requests = `${rates.join(', ')} a second ${CLIENTS[workload.clients]}, with values of ${formatBytes(workload.valueBytes)}`;
  const zones = `${daily(load.zoneBytes)} a day between servers (Valkey: ${daily(load.valkeyZoneBytes)})`;
  return [
    row('Requests', rates.length === 0 ? 'none' : requests),
    row('Busy cores', `${amount(load.busyCores)} in all (Valkey: ${amount(load.valkeyBusyCores)})`),
    row('Network', `${formatBytes(load.networkBytes)}/s between machines`),
    ...(load.diskTrafficBytes === 0
      ? []
      : [row('Disk', `${formatBytes(load.diskTrafficBytes)}/s on each machine, for the journal and the parity`)]),
    ...(machinesByZone === null ? [] : [row('Between zones', zones)]),
  ];
}

export function recommendationLines({ plan, valkey: [oneReplica], valkeyReads }: Estimate): readonly string[] {
  const { choice, reason, reads, rival, breakEven, cheaperShape, costlySlot, settings } = plan;
  const lines = [`${CHOICES[choice]}: ${reason}.`];
  if (breakEven !== null) {
    const { requestsPerSecond, writeShare } = breakEven;
    lines.push(
      `This shape is cheaper than Valkey up to ${amount(requestsPerSecond)} requests a second, of which ${percent(writeShare)} are writes.`,
    );
  } else if (rival !== null && settings['mode'] !== 'raft') {
    lines.push('This shape is not cheaper than Valkey even without requests.');
  }
  if (valkeyReads === 'primary') lines.push(...replicaReadLines(plan));
  if (
    choice !== 'valkey' &&
    oneReplica !== undefined &&
    (rival?.replicas ?? 0) > 1 &&
    oneReplica.readsFrom[valkeyReads].total < reads.total
  )
    lines.push(
      `If tolerating one failure is enough, Valkey with one replica costs less: ${dollars(oneReplica.readsFrom[valkeyReads].total)}.`,
    );
  if (costlySlot !== null) {
    const { name, share, evenPurchaseBytes } = costlySlot;
    lines.push(
      `Splitting ${name} with ${percent(share)} of the data would lower the memory to buy to ${formatBytes(evenPurchaseBytes)}.`,
    );
  }
  if (cheaperShape !== null) {
    const { machines, k, m, bill: its } = cheaperShape;
    const total = its.total + reads.traffic;
    const beats =
      choice === 'valkey' && total < (rival?.readsFrom[valkeyReads].total ?? 0) ? ', which is less than Valkey' : '';
    lines.push(
      `With ${counted(machines, 'machine', 'machines')}, dcache tolerates as much for ${dollars(total)}${beats}: --nodes ${machines} --k ${k} --m ${m}`,
    );
  }
  return lines;
}

/** Says how the comparison changes if Valkey's clients read from replicas. */
function replicaReadLines({ rival, reads, replicaReadsBreakEven }: Estimate['plan']): readonly string[] {
  if (rival === null) return [];
  const { primary, replica } = rival.readsFrom;
  if (replica.traffic >= primary.traffic) return [];
  const comparison = replica.total <= reads.total ? 'less' : 'still more';
  const limit =
    replicaReadsBreakEven === null
      ? ''
      : ` This shape is then cheaper up to ${amount(replicaReadsBreakEven.requestsPerSecond)} requests a second.`;
  return [
    `If reads may be stale (--valkey-reads replica), Valkey costs ${dollars(replica.total)}, which is ${comparison} than dcache.${limit}`,
  ];
}
