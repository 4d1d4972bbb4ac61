/**
 * Holds this node's copy of the cluster's registry (cluster/membership/registry.ts), and changes it through the leader.
 * A change resolves once every node that answers in time has applied it, so that a client may continue at any of them.
 */
import { randomUUID } from 'node:crypto';
import { asDcacheError, DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import {
  EMPTY_REGISTRY,
  type Registry,
  type RegistryChange,
  type RegistryEntry,
} from '../core/cluster/membership/registry.js';
import { RegistryLease, untilLeasesEnd } from './registry-lease.js';

const MAX_ATTEMPTS = 20;
const MAX_RESENDS = 3;
/** The entry whose value changes with each cut-off. */
const CUT_OFF = 'cut-off';
/** A cut-off waits for the longest script. */
export const CUT_OFF_TIMEOUT_MS = LIMITS.maxScriptMs + LIMITS.defaultRequestTimeoutMs;

export interface NodeRegistryDeps {
  /** Resolves with false if another change came first. */
  readonly propose: (change: RegistryChange) => Promise<boolean>;
  /** Resolves when the other nodes have this revision, or have not answered in time. True means that all have it. */
  readonly untilReplicated: (revision: number, timeoutMs?: number) => Promise<unknown>;
  /** Resolves with the newest committed revision, or undefined if no leader answers. Only `lease` needs it. */
  readonly readRevision?: () => Promise<number | undefined>;
}

export class NodeRegistry {
  /** Resolves when the writes that this node is now running have ended. The node sets it. */
  untilWritesEnd = (): Promise<void> => Promise.resolve();
  readonly lease = new RegistryLease(async () => {
    const revision = await this.deps.readRevision?.();
    return revision !== undefined && this.untilRevision(revision);
  });
  private lastCutOff: Promise<void> = Promise.resolve();
  private readonly deps: NodeRegistryDeps;
  private readonly listeners = new Set<() => void>();
  private registry = EMPTY_REGISTRY;
  private values: ReadonlyMap<string, string> = new Map();
  private lastUpdate: Promise<unknown> = Promise.resolve();

  constructor(deps: NodeRegistryDeps) {
    this.deps = deps;
  }

  /** The values by name. The map is replaced at each change. */
  get entries(): ReadonlyMap<string, string> {
    return this.values;
  }

  onApplied(registry: Registry = EMPTY_REGISTRY): void {
    if (registry.revision === this.registry.revision) return;
    this.registry = registry;
    const cutOff = this.values.get(CUT_OFF);
    this.values = new Map(registry.entries);
    // The change first takes effect, together with the other events of this task.
    if (this.values.get(CUT_OFF) !== cutOff) this.lastCutOff = Promise.resolve().then(() => this.untilWritesEnd());
    for (const listener of this.listeners) listener();
  }

  /** Calls `listener` after each change, until the returned function is called. */
  subscribe(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  /** Resolves with false if this node has not applied the revision in time. */
  untilRevision(revision: number): Promise<boolean> {
    if (this.registry.revision >= revision) return Promise.resolve(true);
    return new Promise((resolve) => {
      const settle = (): void => {
        clearTimeout(timer);
        unsubscribe();
        resolve(this.registry.revision >= revision);
      };
      const timer = setTimeout(settle, LIMITS.defaultRequestTimeoutMs).unref();
      const unsubscribe = this.subscribe(() => this.registry.revision >= revision && settle());
    });
  }

  /** @param plan Returns the entries to change, given the current ones. It may throw, and is called again after a conflict. */
  async update(plan: () => readonly RegistryEntry[]): Promise<void> {
    await this.deps.untilReplicated(await this.commit(plan));
  }

  /** Works like `update`, for entries that are read under `lease`. Afterwards no node uses their earlier values (I181). */
  async updateLeased(plan: () => readonly RegistryEntry[]): Promise<void> {
    const revision = await this.commit(plan);
    const leasesEnd = untilLeasesEnd();
    if ((await this.deps.untilReplicated(revision)) !== true) await leasesEnd;
  }

  /**
   * Works like `update`, for a change that keeps clients from starting writes, or that follows such a change in the log.
   * It resolves only when each node has also finished the writes that it had started before.
   * @throws DcacheError OUTCOME_UNKNOWN if a node that is up has not confirmed that in time.
   */
  async cutOff(plan: () => readonly RegistryEntry[] = () => []): Promise<void> {
    const revision = await this.commit(() => [...plan(), [CUT_OFF, randomUUID()]]);
    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise<never>((_, reject) => {
      const message = 'the change was applied, but a node may still be running earlier writes; repeat the command';
      timer = setTimeout(() => reject(new DcacheError('OUTCOME_UNKNOWN', message)), CUT_OFF_TIMEOUT_MS).unref();
    });
    // The calls to peers get more time, because `untilReplicated` also resolves when they time out.
    const ended = Promise.all([
      this.untilEffective(revision),
      this.deps.untilReplicated(revision, 2 * CUT_OFF_TIMEOUT_MS),
    ]);
    await Promise.race([ended, timeout]).finally(() => clearTimeout(timer));
  }

  /** Works like `untilRevision`, and also waits for the writes that preceded the last cut-off. */
  async untilEffective(revision: number): Promise<void> {
    await this.untilRevision(revision);
    await this.lastCutOff;
  }

  /** Works like `update`, but does not wait for other nodes to apply the change. Resolves with the new revision. */
  commit(plan: () => readonly RegistryEntry[]): Promise<number> {
    // The changes of one node would only conflict with each other.
    const run = (): Promise<number> => this.updateNow(plan);
    const update = this.lastUpdate.then(run, run);
    this.lastUpdate = update;
    return update;
  }

  /** Resolves with the new revision. */
  private async updateNow(plan: () => readonly RegistryEntry[]): Promise<number> {
    for (let tries = 0; tries < MAX_ATTEMPTS; tries++) {
      const { revision } = this.registry;
      const entries = plan().filter(([name, value]) => value !== (this.values.get(name) ?? ''));
      const isApplied = await this.propose({ revision, changeId: randomUUID(), entries });
      const isCurrent = await this.untilRevision(revision + 1);
      if (isApplied) return revision + 1;
      if (!isCurrent) break;
    }
    throw new DcacheError(
      'OVERLOADED',
      'this node is behind the changes of other clients; nothing was changed, try again',
    );
  }

  /**
   * Resends a change whose outcome is unknown, which is safe because it applies to only one revision. If a resent change
   * is too late, the ID of the next revision shows whether the original was applied.
   */
  private async propose(change: RegistryChange): Promise<boolean> {
    let nextId: string | undefined;
    let unknown: DcacheError | undefined;
    const unsubscribe = this.subscribe(() => {
      if (this.registry.revision === change.revision + 1) nextId = this.registry.changeId;
    });
    try {
      for (let resends = 0; ; resends++) {
        const outcome = await this.deps.propose(change).catch(asDcacheError);
        if (typeof outcome === 'boolean') {
          if (outcome || unknown === undefined) return outcome;
          await this.untilRevision(change.revision + 1);
          if (nextId === undefined) throw unknown;
          return nextId === change.changeId;
        }
        if (outcome.code !== 'OUTCOME_UNKNOWN' || resends === MAX_RESENDS) throw unknown ?? outcome;
        unknown = outcome;
      }
    } finally {
      unsubscribe();
    }
  }
}
