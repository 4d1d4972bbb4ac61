/**
 * Builds the reports of `dcache cluster status` for a simulated cluster, as src/node/monitoring/reports.ts does. All
 * nodes answer at the same instant, so a report can be compared with the true state.
 */
import type { DataStats } from '../../src/actors/data/data-plane.js';
import type { NodeId } from '../../src/base/ids.js';
import { isAdditionalWorker } from '../../src/core/cluster/membership/machines.js';
import type { Member } from '../../src/core/cluster/membership/members.js';
import { KnownHealth } from '../../src/node/monitoring/known-health.js';
import { MetricsRecorder } from '../../src/platform/metrics/recorder.js';
import type { ClusterReport, NodeReport } from '../../src/service/reports/cluster-report.js';
import { mapOf } from '../../src/service/topology.js';
import { DOWN, reportOf } from '../cli/some-reports.js';
import { eccOf } from './ecc/ecc-mode.js';
import type { EccSimPlane } from './ecc/ecc-plane.js';
import { locationOf } from './ecc/sim-locations.js';
import { zoneOfHost } from './ecc/sim-zones.js';
import type { SimProcess } from './sim-process.js';
import type { World } from './world.js';

/** The simulated stores of raft mode keep no statistics. */
export const NO_STATS: DataStats = { keys: 0, bytes: 0, bytesFor: {} };

export function eccPlaneOf(world: World, host: string): EccSimPlane | undefined {
  return world.parameters.mode === 'ecc' ? eccOf(world).plane(host) : undefined;
}

/** Returns the process that would answer the queried node. */
export function answererOf(world: World, queried: SimProcess, nodeId: string): SimProcess | undefined {
  const proc = world.nodes.find(({ host }) => host === nodeId)?.proc;
  const isReached = proc?.dataThread.paused === false && world.network.connects(queried.host, nodeId);
  return proc === queried || isReached ? proc : undefined;
}

export function clusterReportAt(world: World, queried: SimProcess): ClusterReport {
  const { view, parts } = queried;
  const { mode } = world.parameters;
  const members = [...new Map(view?.members.map((member) => [member.nodeId, member])).values()];
  const health = new KnownHealth({ nodeId: '' as NodeId, incarnation: 0 }, new MetricsRecorder(), () => undefined);
  health.onHealth(world.health, 0);
  const nodes = members
    .map((member) => nodeReport(world, member, answererOf(world, queried, member.nodeId)))
    .map((node) => ({ ...node, ...health.reportOf(node.nodeId) }))
    .sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
  const [newest] = nodes
    .flatMap(({ nodeId, up }) => (up ? (eccPlaneOf(world, nodeId)?.figures.ecc ?? []) : []))
    .sort((a, b) => b.mapIndex - a.mapIndex);
  return {
    clusterId: view?.clusterId ?? '',
    mode,
    needed: view?.needed ?? 0,
    up: nodes.filter(({ up }) => up).length,
    nodes,
    clusterVersion: parts.service.appliedVersion,
    ...(!parts.service.isCaughtUp && { catchingUp: true }),
    heldBackBy: view?.heldBackBy ?? [],
    map: newest && mapOf({ map: newest.map, appliedIndex: newest.mapIndex, currentView: view }),
  };
}

function nodeReport(world: World, member: Member, proc: SimProcess | undefined): NodeReport {
  const { nodeId, raftId, clientAddress, controlAddress, workerOf } = member;
  const { mode, ecc: parameters } = world.parameters;
  const listed = reportOf(Number(/\d+/.exec(nodeId)), mode, {
    nodeId,
    raftId,
    clientAddress,
    controlAddress,
    workerOf,
  });
  if (proc === undefined) return { ...listed, ...DOWN, notServing: 'unreachable' };
  const { view, parts } = proc;
  const plane = eccPlaneOf(world, nodeId);
  const { ecc, writable } = plane?.figures ?? {};
  const commit = proc.control.status()?.hardState.commit ?? 0;
  const { keys, bytes, bytesFor } = plane?.storeStats ?? NO_STATS;
  const location = locationOf(nodeId, world.parameters);
  return {
    ...listed,
    raftId: view?.raftId ?? 0,
    role: view?.role ?? 'starting',
    term: view?.term ?? 0,
    commit,
    applied: plane?.figures.appliedIndex ?? commit,
    keys,
    bytes,
    bytesFor,
    leader: view?.members.find((each) => each.raftId === view.leader)?.nodeId ?? '',
    notServing: plane?.notServing ?? parts.service.notServing ?? '',
    clusterSize: view?.size ?? 0,
    needed: view?.needed ?? 0,
    reachable: view?.up ?? 1,
    settings: { values: parts.settings.values, overrides: parts.settings.overrides, lockedPorts: {} },
    workerOf: isAdditionalWorker(nodeId, location) ? location.machine : undefined,
    ...ecc?.memory,
    ...writable,
    ecc: ecc &&
      parameters && {
        ...ecc,
        ...parameters.code,
        leaseLeftMs: Math.max(0, Math.floor(ecc.leaseLeftMs)),
        refillPauseMs: ecc.resyncPauseMs,
        mostPlaces: ecc.maxPositions,
        zone: zoneOfHost(nodeId, parameters.zones) || location.machine || nodeId,
        replaceAfterMs: parameters.replaceAfterMs,
      },
  };
}
