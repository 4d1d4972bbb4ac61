/** Formats the plan of an estimate: what to buy, how to configure it, and whether Valkey is the better choice. */
import { amount, formatBytes } from '../../base/amounts.js';
import { counted } from '../../base/omission-report.js';
import { quoted } from '../../base/shell-words.js';
import type { Estimate } from '../../transfer/estimate/estimate.js';
import { MARGIN, type Purchase } from '../../transfer/estimate/purchase.js';

const SECONDS_PER_DAY = 86_400;
const CHOICES = {
  dcache: 'dcache suits this data',
  valkey: 'Valkey is the better choice',
  unknown: 'There is no recommendation',
};

const row = (name: string, text: string): string => `  ${name.padEnd(15)}${text}`;
const daily = (bytesPerSecond: number): string => formatBytes(bytesPerSecond * SECONDS_PER_DAY);

export function purchaseLines({ plan, valkey: [oneReplica] }: Estimate): readonly string[] {
  const { machines, machineBytes, cores, diskBytes, machinesByZone, settings, problem, choice } = plan;
  const each = `${formatBytes(machineBytes)} of memory, ${cores} cores and ${formatBytes(diskBytes)} of disk`;
  const lines = [`Plan: ${counted(machines, 'machine', 'machines')}, each with ${each}.`];
  if (machinesByZone !== null)
    lines.push(
      row(
        'Zones',
        `${machinesByZone.join(' + ')} machines; ${plan.survivesZone === true ? 'one' : 'NO'} zone may fail`,
      ),
    );
  lines.push(...loadLines(plan));
  const flags = Object.entries(settings).map(([name, value]) => `--${name} ${quoted(String(value))}`);
  lines.push(problem === null ? row('Settings', flags.join(' ')) : row('Problem', problem));
  lines.push('', `${CHOICES[choice]}: ${plan.reason}.`);
  if (choice === 'dcache' && oneReplica && machines * machineBytes >= (1 - MARGIN) * oneReplica.purchaseBytes)
    lines.push('If tolerating one failure is enough, Valkey with one replica is the better choice than this plan.');
  if (choice === 'dcache' && plan.load !== null && plan.load.zoneBytes > plan.load.valkeyZoneBytes)
    lines.push('If you pay for traffic between zones, that may cost more than the memory saves.');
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
  const zones = `${daily(load.zoneBytes)} a day (Valkey: ${daily(load.valkeyZoneBytes)}), and ${daily(load.clientZoneBytes)} of clients`;
  return [
    row('Requests', `${rates.join(', ') || 'none'} a second, with values of ${formatBytes(workload.valueBytes)}`),
    row('Busy cores', `${amount(load.busyCores)} in all (Valkey: ${amount(load.valkeyBusyCores)})`),
    row('Network', `${formatBytes(load.networkBytes)}/s between machines`),
    ...(machinesByZone === null ? [] : [row('Between zones', zones)]),
  ];
}
