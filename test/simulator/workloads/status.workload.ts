/**
 * Reads the cluster's status and the dashboard's overview at random nodes. A report must never promise more redundancy
 * than the groups have, its texts must have no gaps, and a cluster that has recovered must be reported as such.
 */
import { NULL_LOGGER } from '../../../src/base/log.js';
import type { MapReport } from '../../../src/core/cluster/map/map-report.js';
import { isFullyRedundant } from '../../../src/core/cluster/redundancy.js';
import { recoveryState } from '../../../src/core/recovery/recovery-state.js';
import { ActivityWatch } from '../../../src/node/monitoring/activity-watch.js';
import { Overviews } from '../../../src/node/monitoring/overviews.js';
import { MetricsRecorder } from '../../../src/platform/metrics/recorder.js';
import { NODE_AUTH_CONTEXT } from '../../../src/service/access.js';
import type { ClusterReport } from '../../../src/service/reports/cluster-report.js';
import { faultToleranceOf, nodesThatMayFail } from '../../../src/service/reports/status/cluster-state.js';
import { describeExplanation, emptyRestartSteps, explain } from '../../../src/service/reports/status/explanation.js';
import { healthOf } from '../../../src/service/reports/status/health.js';
import { describeUnusable, suggestReshape } from '../../../src/service/reports/status/layout-advice.js';
import { forecastAddition, forecastRemoval } from '../../../src/service/reports/status/layout-change.js';
import { assignmentOf, successorsAfterRemoval } from '../../../src/service/reports/status/node-positions.js';
import { describeEvent, progressEvent } from '../../../src/service/reports/status/recovery-events.js';
import * as sentences from '../../../src/service/reports/status/sentences.js';
import { settingLines } from '../../../src/service/reports/status/settings.js';
import { joinCommand, startCommand } from '../../../src/service/reports/status/start-command.js';
import { latencyLines } from '../../../src/service/reports/status/suspects.js';
import { describeWritable } from '../../../src/service/reports/status/writable-memory.js';
import { guaranteeLines } from '../../../src/service/reports/status/write-guarantee.js';
import { answererOf, clusterReportAt, eccPlaneOf, NO_STATS } from '../cluster-reports.js';
import type { SimProcess } from '../sim-process.js';
import type { World } from '../world.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

/** What a template prints for a value that its author did not expect. */
const GAP = /.{0,60}(\bundefined\b|\bNaN\b|\bInfinity\b|\[object ).{0,60}/;

export const STATUS: Workload = {
  name: 'status',
  weight: 1.5,
  cannotBear: [],
  covers: [],
  start(run) {
    const { world, prng } = run;
    const watches = new Map<SimProcess, ActivityWatch>();
    world.processListeners.push((proc) => watches.set(proc, watchActivity(world, proc)));
    const read = async (): Promise<ClusterReport | undefined> => {
      const { proc } = prng.pick(world.nodes);
      if (proc?.view === undefined || proc.dataThread.paused) return undefined;
      const report = clusterReportAt(world, proc);
      // A node that has not applied its own admission does not list itself yet.
      if (!report.nodes.some(({ nodeId }) => nodeId === proc.host)) return undefined;
      checkPromises(run, report);
      const activity = report.nodes.flatMap(({ nodeId }) => {
        const answerer = answererOf(world, proc, nodeId);
        const watch = answerer && watches.get(answerer);
        if (answerer?.view !== undefined) watch?.events.onView(answerer.view, Date.now());
        if (answerer?.plane.map !== undefined) watch?.events.onMap(answerer.plane.map, Date.now());
        return watch?.report(0) ?? [];
      });
      const admin = { clusterReport: () => Promise.resolve(report), clusterActivity: () => Promise.resolve(activity) };
      const replaceAfterMs = (): number => world.parameters.ecc?.replaceAfterMs ?? 0;
      const overviews = new Overviews(admin, { program: 'dcache', flags: '' }, replaceAfterMs);
      const { summary, findings, recovery, reshape, events } = await overviews.read(0, NODE_AUTH_CONTEXT);
      const texts = [summary, findings, recovery, reshape, events, textsOf(report, prng.pick(report.nodes).nodeId)];
      const gap = GAP.exec(JSON.stringify(texts));
      if (gap !== null) run.fail('the texts of a report have no gaps', gap[0]);
      world.reach.count('status reports checked');
      return report;
    };
    run.loop(read, 400);
    return () =>
      run.until('the status does not show full redundancy', async () => {
        const report = world.mode.divergence() === undefined ? await read() : undefined;
        return isFullyRedundant(report);
      });
  },
};

function watchActivity(world: World, proc: SimProcess): ActivityWatch {
  const plane = eccPlaneOf(world, proc.host) ?? { stores: [], storeStats: NO_STATS };
  const figures = {
    get stores() {
      return plane.stores;
    },
    get storeStats() {
      return plane.storeStats;
    },
    get currentView() {
      return proc.view;
    },
  };
  const { activity } = proc.parts.service;
  const watch = new ActivityWatch(proc.host, activity, new MetricsRecorder(), figures, () => [], NULL_LOGGER);
  watch.start();
  proc.dataThread.onExit(() => watch.stop());
  return watch;
}

/** Compares the report with the processes that really run, by the map that it contains. */
function checkPromises({ world, fail }: WorkloadRun, report: ClusterReport): void {
  const running = report.nodes.filter(({ nodeId }) => world.nodes.some(({ host, proc }) => host === nodeId && proc));
  const spares = report.map?.groups.map((group) => spareMembersOf(world, group)) ?? [running.length - report.needed];
  const promised = nodesThatMayFail(report);
  if (promised > Math.max(0, Math.min(...spares)))
    fail(
      'the status promises no more than the cluster tolerates',
      `${promised} failures, with ${spares.join()} to spare`,
    );
  const hasGap = report.map?.groups.some((group) => spareMembersOf(world, group) < parityCountOf(group)) === true;
  if (healthOf(report) === 'HEALTHY' && (hasGap || running.length < report.nodes.length))
    fail('a healthy cluster has all its members', `${running.length} nodes run, with ${spares.join()} to spare`);
}

type GroupReport = MapReport['groups'][number];

function parityCountOf({ positions }: GroupReport): number {
  return positions.filter(({ role }) => role === 'parity').length;
}

function spareMembersOf(world: World, group: GroupReport): number {
  const living = group.positions.filter(
    ({ holder, state, incarnation }) =>
      state === 'in-sync' && eccPlaneOf(world, holder)?.proc.self.incarnation === incarnation,
  );
  return living.length - (group.positions.length - parityCountOf(group));
}

/** Returns what `cluster status`, `cluster recover`, `cluster add` and `cluster remove` print about a node. */
function textsOf(report: ClusterReport, nodeId: string): readonly unknown[] {
  const state = recoveryState(report, new Map());
  const ofReport = [
    sentences.notServingReasons,
    sentences.describeCompression,
    sentences.describeVersion,
    sentences.describeMemoryLimits,
    faultToleranceOf,
    guaranteeLines,
    settingLines,
    latencyLines,
    suggestReshape,
    describeUnusable,
  ];
  return [
    ofReport.map((describe) => describe(report)),
    describeWritable(report.nodes),
    describeExplanation(explain(report, state, startCommand)),
    state.map((node) => describeEvent(progressEvent(node))),
    emptyRestartSteps(nodeId, report, startCommand),
    assignmentOf(report, nodeId),
    successorsAfterRemoval(report, nodeId),
    forecastRemoval(report, [nodeId])?.warnings,
    forecastAddition(report, 'n99', {})?.warnings,
    joinCommand('n99', report),
  ];
}
