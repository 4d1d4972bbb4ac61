/**
 * Holds this node's view of the quarantines and suspect copies, and keeps the registry informed of its own
 * (docs/internals/containment.md). What it reports takes effect here at once, and elsewhere when it is committed.
 */
import { backoffDelayMs } from '../../base/backoff.js';
import { DcacheError, reasonOf } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/log.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import { isQuarantined, Quarantines } from '../../core/cluster/containment/quarantines.js';
import {
  type Incident,
  planStrike,
  type Trigger,
  triggerEntry,
  triggersIn,
} from '../../core/cluster/containment/strikes.js';
import {
  type SuspectCopy,
  suspectsEntry,
  suspectsIn,
  suspectsInSync,
} from '../../core/cluster/containment/suspect-copies.js';
import { type ClusterMap, EMPTY_MAP, groupOf } from '../../core/cluster/map/cluster-map.js';
import type { RegistryEntry } from '../../core/cluster/membership/registry.js';
import type { ClusterView } from '../../core/cluster/view.js';
import { keysOfRequest } from '../../core/store/request-keys.js';
import type { KvRequest } from '../../protocol/requests.js';
import { isRecordRequest } from '../../protocol/completions.js';
import { isMessage } from '../../protocol/programs.js';
import type { InternalErrors } from './internal-errors.js';

/** Returns the entries to change. It must return none once the registry has them. */
export type RegistryPlan = (entries: ReadonlyMap<string, string>) => readonly RegistryEntry[];

export interface ContainmentDeps {
  readonly nodeId: string;
  readonly errors: InternalErrors;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly wallMs: () => number;
  /** See `NodeRegistry.commit`. It resolves once `onView` has been called with the change. */
  commit(plan: RegistryPlan): Promise<unknown>;
}

const RETRIES = { initialDelayMs: 20, maxDelayMs: 1_000 };

export class Containment {
  readonly errors: InternalErrors;
  /** This field and the next four are read-only for other classes. It includes this node's uncommitted changes. */
  entries: ReadonlyMap<string, string> = new Map();
  /** The triggers that have strikes, quarantined or not. */
  triggers: readonly Trigger[] = [];
  quarantines = new Quarantines();
  /** The suspect copies of the nodes that are in sync. */
  suspects: readonly SuspectCopy[] = [];
  /** Whether anything is quarantined or suspect. Requests check only this otherwise. */
  isActive = false;
  private readonly deps: ContainmentDeps;
  private readonly listeners: (() => void)[] = [];
  private view: ClusterView | undefined;
  private map: ClusterMap = EMPTY_MAP;
  private ownSuspects: readonly SuspectCopy[] = [];
  private uncommitted: readonly RegistryPlan[] = [];
  private isCommitting = false;
  private hasStopped = false;

  constructor(deps: ContainmentDeps) {
    this.deps = deps;
    this.errors = deps.errors;
  }

  /** Calls `listener` after each change of the public fields. */
  subscribe(listener: () => void): void {
    this.listeners.push(listener);
  }

  onView(view: ClusterView): void {
    const before = this.view;
    this.view = view;
    if (view.registry?.revision !== before?.registry?.revision) this.update();
  }

  onMap(map: ClusterMap): void {
    this.map = map;
    if (this.entries.size > 0) this.update();
  }

  /** Records a strike against the cause of an error. */
  strike(incident: Omit<Incident, 'nodeId' | 'atMs' | 'epoch'>): void {
    const { nodeId, wallMs } = this.deps;
    // The keys may be views of a buffer that is reused.
    const { culprit } = incident;
    const kept =
      typeof culprit === 'string'
        ? culprit
        : culprit.slice(0, LIMITS.maxKeysPerStrike + 1).map((key) => new Uint8Array(key));
    const epoch = incident.group === undefined ? undefined : groupOf(this.map, incident.group)?.epoch;
    const whole = { ...incident, culprit: kept, nodeId, epoch, atMs: Math.floor(wallMs()) };
    // While the registry cannot be changed, only the strikes that protect redundancy may pile up.
    if (this.uncommitted.length < LIMITS.maxTriggers || incident.wasInSync === true)
      this.change((entries) => planStrike(entries, whole));
  }

  /** Commits a change, and repeats that until it succeeds. Changes keep their order. */
  change(plan: RegistryPlan): void {
    this.uncommitted = [...this.uncommitted, plan];
    this.update();
  }

  /** Replaces the list of this node's suspect copies. It is never committed before an earlier strike. */
  setSuspects(copies: readonly SuspectCopy[]): void {
    if (JSON.stringify(copies) === JSON.stringify(this.ownSuspects)) return;
    this.ownSuspects = copies;
    this.update();
  }

  stop(): void {
    this.hasStopped = true;
  }

  /** Returns the error for a request that names a quarantined key (I167 d). */
  refusalOf(request: KvRequest): DcacheError | undefined {
    // These finish what has begun.
    if (isMessage(request) || isRecordRequest(request)) return undefined;
    for (const key of keysOfRequest(request)) {
      const trigger = this.quarantines.ofKey(key);
      if (trigger === undefined || (trigger.isRemoving === true && request.type === 'delete')) continue;
      return quarantineError('a key of the request');
    }
    return undefined;
  }

  private get committed(): ReadonlyMap<string, string> {
    return new Map(this.view?.registry?.entries);
  }

  /** Lists the suspect copies, and ends the quarantines of first strikes whose groups have healed (I167 b). */
  private readonly ownEntries: RegistryPlan = (entries) => {
    const { nodeId, wallMs } = this.deps;
    const { map, ownSuspects } = this;
    const suspects = [
      ...ownSuspects,
      ...suspectsInSync(suspectsIn(entries), map).filter((copy) => copy.nodeId !== nodeId),
    ];
    const isHealed = (trigger: Trigger): boolean => {
      if (trigger.group === undefined || map.groups.length === 0) return false;
      // The reporter may be gone, so any node decides, unless its map is still the one from before the damage.
      const isLater = (groupOf(map, trigger.group)?.epoch ?? Infinity) > (trigger.epoch ?? 0);
      return (isLater || trigger.nodeId === nodeId) && !isQuarantined(trigger, map, suspects);
    };
    const healed = triggersIn(entries, wallMs()).filter(isHealed);
    return [
      suspectsEntry(nodeId, ownSuspects),
      ...healed.map((trigger) => triggerEntry({ ...trigger, group: undefined, epoch: undefined })),
    ];
  };

  /** Returns what `plans` and `ownEntries` change, taken together. */
  private changesOf(plans: readonly RegistryPlan[], before: ReadonlyMap<string, string>): readonly RegistryEntry[] {
    const entries = new Map(before);
    const changes = new Map<string, string>();
    for (const plan of [...plans, this.ownEntries]) {
      for (const [name, value] of plan(entries)) {
        changes.set(name, value);
        if (value === '') entries.delete(name);
        else entries.set(name, value);
      }
    }
    return [...changes].filter(([name, value]) => value !== (before.get(name) ?? ''));
  }

  private update(): void {
    const { committed, map } = this;
    const changes = this.changesOf(this.uncommitted, committed);
    if (changes.length === 0 && !this.isCommitting) this.uncommitted = [];
    this.entries = new Map([...new Map([...committed, ...changes])].filter(([, value]) => value !== ''));
    this.triggers = triggersIn(this.entries, this.deps.wallMs());
    this.suspects = suspectsInSync(suspectsIn(this.entries), map);
    this.quarantines = new Quarantines(this.triggers.filter((trigger) => isQuarantined(trigger, map, this.suspects)));
    this.isActive = this.quarantines.all.length + this.suspects.length > 0;
    if (changes.length > 0) this.commitLater(0);
    for (const listener of this.listeners) listener();
  }

  /** The caller may be about to report more, which belongs in the same change. */
  private commitLater(tries: number): void {
    if (this.isCommitting) return;
    this.isCommitting = true;
    const delayMs = tries === 0 ? 0 : backoffDelayMs(RETRIES, tries - 1);
    this.deps.scheduler.after(delayMs, () => this.commit(tries));
  }

  private commit(tries: number): void {
    if (this.hasStopped) return;
    let plans: readonly RegistryPlan[] = [];
    detach(
      this.deps
        .commit((entries) => this.changesOf((plans = this.uncommitted), entries))
        .then(
          () => {
            this.isCommitting = false;
            this.uncommitted = this.uncommitted.filter((plan) => !plans.includes(plan));
            this.update();
          },
          (error: unknown) => {
            this.isCommitting = false;
            const level = tries === 10 ? 'warn' : 'debug';
            this.deps.logger[level](
              { reason: reasonOf(error) },
              'an internal error cannot be reported to the cluster yet',
            );
            this.commitLater(tries + 1);
          },
        ),
      rethrow,
    );
  }
}

/** @param subject What is quarantined. */
export function quarantineError(subject: string): DcacheError {
  const message = `${subject} is quarantined after an internal error, and nothing was changed`;
  return new DcacheError('QUARANTINED', `${message}; see \`dcache cluster quarantine\``);
}
