/** Forecasts what adding or removing a machine does to an ecc-mode cluster, and what would be better (I130). Pure. */
import { formatBytes } from '../../../base/amounts.js';
import { workerId } from '../../../core/cluster/membership/machines.js';
import type { BalancedNode } from '../../../core/cluster/placement/balance.js';
import { forecastLayout, type LayoutChange, type PlannedLayout } from '../../../core/cluster/placement/forecast.js';
import { MIN_GROWTH_SHARE } from '../../../core/cluster/placement/new-groups.js';
import { mostPlaces } from '../../../core/replication/memory/memory-reserve.js';
import { STANDARD_LAYOUT } from '../../../core/store/segments/layout.js';
import type { ClusterReport } from '../cluster-report.js';
import { hasZones, layoutOf, type LayoutSummary, summarizeLayout, usableBytesOf } from './layout.js';
import { machineOf } from './machines.js';
import { replacementWait } from './sentences.js';

export interface LayoutForecast {
  readonly before: LayoutSummary;
  readonly after: LayoutSummary;
  /** What the change makes worse, as sentences without their periods. */
  readonly warnings: readonly string[];
}

export interface NewMachine {
  /** The limit of all its workers together, or Infinity. */
  readonly limitBytes: number;
  readonly workers: number;
  /** It is undefined if the machine is alone in its zone, or the cluster has only one. */
  readonly zone: string | undefined;
}

export interface AdditionForecast extends LayoutForecast {
  readonly machine: NewMachine;
  /** It is set if the machine adds too little of its share. */
  readonly nextStep?: string;
}

/** The most machines that a next step asks for. */
const MAX_FURTHER_MACHINES = 8;
/** Further machines that add no more than this part of their share are not worth suggesting. */
const MIN_STEP_SHARE = 0.5;
const RAISE_LIMITS = 'raise the limit of all nodes instead: dcache cluster config maxmemory SIZE';

/** Returns undefined in raft mode, before the groups exist and during a reshape. */
function plannedLayoutOf(report: ClusterReport): PlannedLayout | undefined {
  const { map } = report;
  return map === undefined || map.groups.length === 0 || map.reshape !== undefined ? undefined : layoutOf(report, map);
}

function forecastChange(report: ClusterReport, layout: PlannedLayout, change: LayoutChange): LayoutForecast {
  const usableBytes = usableBytesOf(report);
  const down = report.nodes
    .filter(({ up, nodeId }) => !up && change.removed?.includes(nodeId) !== true)
    .map(({ nodeId }) => nodeId);
  const wait = down[0] === undefined ? undefined : replacementWait(report, down[0]);
  const replaced = wait === undefined ? [] : down;
  // Moves that are still due count for both sides, so that only the change makes a difference.
  const [before, after] = [
    forecastLayout(layout, {}, usableBytes),
    forecastLayout(layout, { ...change, replaced }, usableBytes),
  ];
  const showsZones = hasZones(before) || hasZones(after);
  const forecast = compare(summarizeLayout(before, report, showsZones), summarizeLayout(after, report, showsZones));
  if (down.length === 0) return forecast;
  const [is, it, its] = down.length === 1 ? ['is', 'it', 'its'] : ['are', 'they', 'their'];
  const outcome =
    wait === undefined
      ? `with --replace-after off ${its} shards stay missing until ${it} ${is} back or removed`
      : `the second figures hold once ${it} ${is} down for ${wait}, when other nodes take the shards that they have room for`;
  const warning = `${down.join(', ')} ${is} down: only running nodes count, and ${outcome}`;
  return { ...forecast, warnings: [...forecast.warnings, warning] };
}

export function forecastRemoval(report: ClusterReport, removed: readonly string[]): LayoutForecast | undefined {
  const layout = plannedLayoutOf(report);
  return layout && forecastChange(report, layout, { removed });
}

/** By default the machine is like the first that runs, in the zone with the fewest nodes. */
export function forecastAddition(
  report: ClusterReport,
  nodeId: string,
  stated: { readonly limitBytes?: number | undefined; readonly zone?: string | undefined },
): AdditionForecast | undefined {
  const layout = plannedLayoutOf(report);
  const model = report.nodes.find(({ up }) => up);
  if (layout === undefined || model === undefined) return undefined;
  const workers = report.nodes.filter((node) => machineOf(node) === machineOf(model)).length;
  const usual = { limitBytes: (model.capBytes || Infinity) * workers, workers, zone: undefined };
  const limitBytes = stated.limitBytes ?? usual.limitBytes;
  const machine = { limitBytes, workers, zone: stated.zone ?? emptiestZone(layout.nodes) };
  const adding = (machines: readonly NewMachine[]): LayoutForecast =>
    forecastChange(report, layout, { added: nodesOf(layout, nodeId, machines) });
  const forecast = { ...adding([machine]), machine };
  const { capacityBytes } = forecast.before;
  const isComplete = layout.nodes.size === report.nodes.length;
  if (capacityBytes === null || capacityBytes === 0 || limitBytes === Infinity || !isComplete) return forecast;

  const totalBytes = [...layout.nodes.values()].reduce((sum, node) => sum + node.limitBytes, 0);
  const gainOf = (after: LayoutSummary): number => (after.capacityBytes ?? capacityBytes) / capacityBytes - 1;
  const shareOf = (machines: readonly NewMachine[]): number =>
    machines.reduce((sum, each) => sum + each.limitBytes, 0) / totalBytes;
  if (gainOf(forecast.after) >= MIN_GROWTH_SHARE * shareOf([machine])) return forecast;

  const further = {
    ...usual,
    limitBytes: Math.max(limitBytes, Number.isFinite(usual.limitBytes) ? usual.limitBytes : 0),
  };
  const steps = [
    ...(limitBytes < further.limitBytes ? [[{ ...machine, limitBytes: further.limitBytes }]] : []),
    ...Array.from({ length: MAX_FURTHER_MACHINES }, (_, i) => [
      machine,
      ...Array.from({ length: i + 1 }, () => further),
    ]),
  ];
  let best: { machines: readonly NewMachine[]; gain: number; ratio: number } | undefined;
  for (const machines of steps) {
    const gain = gainOf(adding(machines).after);
    // A higher limit that avoids a loss of capacity is good enough.
    const avoidsLoss = machines.length === 1 && gainOf(forecast.after) < 0 && gain >= 0;
    const ratio = avoidsLoss ? Infinity : gain / shareOf(machines);
    if (gain > gainOf(forecast.after) && ratio > (best?.ratio ?? MIN_STEP_SHARE)) best = { machines, gain, ratio };
    if (best !== undefined && best.ratio >= MIN_GROWTH_SHARE) break;
  }
  const gain = gainOf(forecast.after);
  const effect =
    gain < 0 ? `lowers the capacity by ${percentOf(-gain)} despite` : `adds ${percentOf(gain)} of capacity for`;
  const shortfall = `${nodeId} ${effect} ${percentOf(shareOf([machine]))} more memory`;
  const step =
    best === undefined
      ? RAISE_LIMITS
      : describeStep(nodesOf(layout, nodeId, best.machines), layout, best.gain, further);
  return { ...forecast, nextStep: `${shortfall}; ${step}` };
}

/** Every next step works on a full cluster, unlike a reshape. */
function describeStep(added: PlannedLayout['nodes'], layout: PlannedLayout, gain: number, further: NewMachine): string {
  const result = `for ${percentOf(gain)} in all`;
  const limit = formatBytes(further.limitBytes);
  const [first, ...others] = [...added].flatMap(([nodeId, node]) => (nodeId === node.machine ? node : []));
  if (first === undefined || others.length === 0) return `give it a limit of ${limit}, ${result}`;
  const nodes = `${others.length} more ${others.length === 1 ? 'node' : 'nodes'} of ${limit}`;
  const hasNamedZones = emptiestZone(new Map([...layout.nodes, [first.machine, first]])) !== undefined;
  if (!hasNamedZones) return `add ${nodes}, ${result}: dcache cluster add NAME`;
  const zones = `${others.length === 1 ? 'zone' : 'zones'} ${others
    .map(({ zone }) => zone)
    .sort()
    .join(', ')}`;
  return `add ${nodes} in ${zones}, ${result}: dcache cluster add NAME --zone ZONE`;
}

/** Returns the nodes of the new machines. Those without a zone join the emptiest one, or else have their own. */
function nodesOf(
  layout: PlannedLayout,
  nodeId: string,
  machines: readonly NewMachine[],
): ReadonlyMap<string, BalancedNode> {
  const added = new Map<string, BalancedNode>();
  const zones = [...new Set([...layout.nodes.values()].map(({ zone }) => zone))];
  for (const [i, { limitBytes: totalBytes, workers, zone: stated }] of machines.entries()) {
    const machine = i === 0 ? nodeId : `${nodeId} ${i}`;
    const otherwise = zones.length === 1 ? zones[0] : undefined;
    const zone = stated ?? emptiestZone(new Map([...layout.nodes, ...added])) ?? otherwise ?? `of ${machine}`;
    const limitBytes = totalBytes / workers;
    const maxPositions = mostPlaces(limitBytes, { k: layout.k, m: layout.m, layout: STANDARD_LAYOUT });
    for (let number = 1; number <= workers; number++)
      added.set(workerId(machine, number), { zone, machine, limitBytes, maxPositions });
  }
  return added;
}

/** Returns undefined unless the zones hold several machines, since a zone is then only the default of a host. */
function emptiestZone(nodes: PlannedLayout['nodes']): string | undefined {
  const machines = new Map([...nodes.values()].map((node) => [node.machine, node]));
  if (!hasZones({ nodes: machines })) return undefined;
  const zones = [...nodes.values()].map(({ zone }) => zone);
  const sizeOf = (name: string): number => zones.filter((zone) => zone === name).length;
  return zones.toSorted((a, b) => sizeOf(a) - sizeOf(b))[0];
}

function compare(before: LayoutSummary, after: LayoutSummary): LayoutForecast {
  const [zonesBefore, zonesAfter] = [before.zonesMayFail ?? 0, after.zonesMayFail ?? 0];
  const excessBytes = after.dataBytes - (after.capacityBytes ?? Infinity);
  const hasShrunk = (after.capacityBytes ?? Infinity) < (before.capacityBytes ?? Infinity);
  const warnings = [
    after.nodesMayFail < before.nodesMayFail &&
      `the number of nodes that may fail falls from ${before.nodesMayFail} to ${after.nodesMayFail}`,
    zonesAfter < zonesBefore && `the number of zones that may fail falls from ${zonesBefore} to ${zonesAfter}`,
    hasShrunk &&
      excessBytes > 0 &&
      `the data exceeds the remaining capacity by about ${formatBytes(excessBytes)}, so keys are evicted if the policy allows that`,
  ];
  return { before, after, warnings: warnings.filter((warning) => warning !== false) };
}

function percentOf(share: number): string {
  return `${Number((100 * share).toFixed(share < 0.1 ? 1 : 0))}%`;
}
