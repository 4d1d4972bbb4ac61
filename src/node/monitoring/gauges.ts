/** Registers the gauges that a metrics scrape reads from a node. */
import type { ControlActor } from '../../actors/control/control-actor.js';
import type { DataPlane, EccReport } from '../../actors/data/data-plane.js';
import type { ActorRef } from '../../actors/runtime/actor.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { lossCountOf } from '../../core/cluster/loss/losses.js';
import { EMPTY_MAP, LOSS_NOTICES } from '../../core/cluster/map/cluster-map.js';
import { finishedSlots } from '../../core/cluster/reshape/reshape.js';
import { ownResidentBytes } from '../../platform/system/resident-memory.js';
import type { Containment } from '../../service/containment/containment.js';
import { type ContainmentReport, reportContainment } from '../../service/reports/containment-report.js';

export function registerGauges(
  metrics: Metrics,
  plane: DataPlane,
  control: () => { pendingMessages(): number } | undefined,
): void {
  metrics.gauge('requestsInFlight', {}, () => plane.requestsInFlight);
  metrics.gauge('storeKeys', {}, () => plane.storeStats.keys);
  for (const what of Object.keys(plane.storeStats.bytesFor)) {
    metrics.gauge('storeBytes', { for: what }, () => plane.storeStats.bytesFor[what] ?? 0);
  }
  metrics.gauge('writable', {}, () => plane.writable?.writableBytes ?? 0);
  metrics.gauge('capacity', {}, () => plane.writable?.capacityBytes ?? 0);
  metrics.gauge('residentMemory', {}, ownResidentBytes);
  metrics.gauge('raftTerm', {}, () => plane.currentView?.term ?? 0);
  metrics.gauge('raftApplied', {}, () => plane.appliedIndex);
  metrics.gauge('raftIsLeader', {}, () => (plane.currentView?.role === 'leader' ? 1 : 0));
  metrics.gauge('raftHasLeader', {}, () => ((plane.currentView?.leader ?? 0) === 0 ? 0 : 1));
  if (plane.ecc !== undefined) {
    metrics.gauge('parityDiskBytes', {}, () => plane.storeStats.parityDiskBytes ?? 0);
    registerEccGauges(metrics, () => plane.ecc);
  }
  metrics.gauge('mailboxMessages', { actor: 'control' }, () => control()?.pendingMessages() ?? 0);
}

export function registerContainmentGauges(metrics: Metrics, plane: DataPlane, containment: Containment): void {
  const report = (): ContainmentReport => reportContainment(containment, plane.map, plane.currentView?.members ?? []);
  metrics.gauge('quarantines', {}, () => report().quarantines);
  metrics.gauge('suspectCopies', {}, () => report().suspectCopies.length);
  metrics.gauge('stoppedPartitions', {}, () => report().stoppedPartitions.length);
}

/**
 * Exposes the Raft commit index, which only the control thread knows. If that thread is busy, a scrape shows the last
 * known value.
 */
export class CommitGauge {
  private readonly control: () => ActorRef<ControlActor> | undefined;
  private readonly logger: Logger;
  private commitIndex = 0;
  private refreshing: Promise<void> | undefined;

  constructor(metrics: Metrics, plane: DataPlane, control: CommitGauge['control'], logger: Logger) {
    this.control = control;
    this.logger = logger;
    metrics.gauge('raftCommit', {}, () => Math.max(this.commitIndex, plane.appliedIndex));
  }

  /** Refreshes the value. Never rejects. */
  refresh(): Promise<void> {
    this.refreshing ??= this.ask()
      .catch((error: unknown) => this.logger.debug(errorFields(error), 'the commit index could not be read'))
      .finally(() => (this.refreshing = undefined));
    return this.refreshing;
  }

  private async ask(): Promise<void> {
    this.commitIndex = (await this.control()?.status())?.hardState.commit ?? 0;
  }
}

function registerEccGauges(metrics: Metrics, report: () => EccReport | undefined): void {
  metrics.gauge('leaseLeft', {}, () => (report()?.leaseLeftMs ?? 0) / 1000);
  metrics.gauge('memory', { of: 'cap' }, () => report()?.memory.capBytes ?? 0);
  metrics.gauge('memory', { of: 'free' }, () => report()?.roomBytes ?? report()?.memory.freeBytes ?? 0);
  metrics.gauge('memory', { of: 'reserve' }, () => report()?.memory.reserveBytes ?? 0);
  metrics.gauge('partitionsLed', {}, () => report()?.primaryCount ?? 0);
  metrics.gauge('lostGroups', {}, () => report()?.lostGroups.length ?? 0);
  metrics.gauge('lossGeneration', {}, () => lossCountOf(report()?.map ?? EMPTY_MAP));
  for (const loss of LOSS_NOTICES) {
    if (loss === 'none') continue;
    metrics.gauge('lossUnacknowledged', { loss }, () => {
      return (report()?.map.groups ?? []).filter((group) => group.loss === loss).length;
    });
  }
  metrics.gauge('transferLeft', {}, () =>
    (report()?.transfers ?? []).reduce((sum, { totalBytes, doneBytes }) => sum + totalBytes - doneBytes, 0),
  );
  metrics.gauge('candidateBytes', {}, () => report()?.candidateBytes ?? 0);
  metrics.gauge('groups', {}, () => report()?.map.groups.length ?? 0);
  metrics.gauge('reshapeSlotsLeft', {}, () => SLOT_COUNT - finishedSlots(report()?.map ?? EMPTY_MAP));
  metrics.gauge('groupsInSync', {}, () => {
    const groups = report()?.map.groups ?? [];
    return groups.filter(({ holders, inSync }) => inSync.length === holders.length).length;
  });
}
