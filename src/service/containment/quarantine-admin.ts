/** Lets an operator list and lift quarantines, and remove a quarantined key (docs/internals/containment.md, I167). */
import { createHash } from 'node:crypto';
import { bytesEqual, copyBytes } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import {
  keyOfSubject,
  keySubject,
  liftEntry,
  STRIKES_TO_QUARANTINE,
  type Trigger,
  triggerEntry,
  triggersIn,
} from '../../core/cluster/containment/strikes.js';
import { ALWAYS, type KvRequest } from '../../protocol/requests.js';
import type { AuthContext } from '../access.js';
import type { KvAnswer } from '../ask.js';
import type { NodeRegistry } from '../node-registry.js';
import type { NumberedPage } from '../numbered-scan.js';
import type { Containment } from './containment.js';

/** See Quarantine in cluster.proto. */
export interface QuarantineReport {
  readonly id: string;
  readonly key?: Uint8Array | undefined;
  readonly keyBytes: number;
  readonly job?: string | undefined;
  readonly partition: string;
  readonly strikes: number;
  readonly state: string;
  readonly sinceMs: number;
  readonly nodeId: string;
  readonly error: string;
}

/** See LiftQuarantinesRequest in cluster.proto. */
export interface LiftRequest {
  readonly id?: string | undefined;
  readonly key?: Uint8Array | undefined;
  readonly all: boolean;
  readonly removesKey: boolean;
}

export interface LiftResult {
  readonly lifted: readonly QuarantineReport[];
  readonly deleted: boolean;
}

export interface QuarantineAdminDeps {
  readonly containment: Pick<Containment, 'triggers' | 'quarantines'>;
  readonly registry: Pick<NodeRegistry, 'entries' | 'update'>;
  readonly service: {
    executeWithRetry(authContext: AuthContext, request: KvRequest): Promise<KvAnswer>;
    scanFrom(authContext: AuthContext, from: number, prefix: Uint8Array, limit: number): Promise<NumberedPage>;
  };
  readonly wallMs: () => number;
}

const SCAN_PAGE_KEYS = 1_000;
const SEE_LIST = 'see `dcache cluster quarantine`';

export class QuarantineAdmin {
  private readonly deps: QuarantineAdminDeps;

  constructor(deps: QuarantineAdminDeps) {
    this.deps = deps;
  }

  /** Returns the triggers that have strikes, oldest first. */
  list(authContext: AuthContext): readonly QuarantineReport[] {
    return this.visibleTo(authContext).map((trigger) => this.reportOf(trigger));
  }

  async lift(request: LiftRequest, authContext: AuthContext): Promise<LiftResult> {
    const triggers = this.select(request, authContext);
    const lifted = triggers.map((trigger) => this.reportOf(trigger));
    const [first] = triggers;
    if (first === undefined) return { lifted, deleted: false };
    const deleted = request.removesKey && (await this.removeKey(first, request.key, authContext));
    await this.deps.registry.update(() => triggers.map(liftEntry));
    return { lifted, deleted };
  }

  private select({ id, key, all, removesKey }: LiftRequest, authContext: AuthContext): readonly Trigger[] {
    if ([id !== undefined, key !== undefined, all].filter(Boolean).length !== 1)
      throw new DcacheError('INVALID_ARGUMENT', 'specify exactly one of a key, an ID and all quarantines');
    if (all && removesKey) throw new DcacheError('INVALID_ARGUMENT', 'keys are removed one at a time');
    const visible = this.visibleTo(authContext);
    if (all) return visible;
    const trigger = visible.find((each) =>
      key === undefined ? idOf(each) === id : each.kind === 'key' && each.subject === keySubject(key),
    );
    if (trigger === undefined) {
      const problem = id === undefined ? 'that key is not quarantined' : `no quarantine has the ID ${id}`;
      throw new DcacheError('NOT_FOUND', `${problem}; ${SEE_LIST}`);
    }
    if (removesKey && trigger.kind === 'job')
      throw new DcacheError('INVALID_ARGUMENT', `${id} is a job, which has no key to remove; lift it instead`);
    return [trigger];
  }

  /** Deletes the key while all other requests for it stay refused (I167 d). Resolves with whether it existed. */
  private async removeKey(trigger: Trigger, named: Uint8Array | undefined, authContext: AuthContext): Promise<boolean> {
    await this.setRemoving(trigger, true);
    try {
      const key = named ?? (await this.findKey(trigger, authContext));
      if (key === undefined) return false;
      // The old value is not requested, because reading it may be what fails.
      const answer = await this.deps.service.executeWithRetry(authContext, { type: 'delete', key, condition: ALWAYS });
      return answer.type === 'delete' && answer.deleted;
    } catch (error) {
      // The first failure is the one to report. A mark that remains lets only deletes pass.
      await Promise.allSettled([this.setRemoving(trigger, false)]);
      throw error;
    }
  }

  private setRemoving({ kind, subject }: Trigger, isRemoving: boolean): Promise<void> {
    const { registry, wallMs } = this.deps;
    return registry.update(() =>
      triggersIn(registry.entries, wallMs())
        .filter((trigger) => trigger.kind === kind && trigger.subject === subject)
        .map((trigger) => triggerEntry({ ...trigger, isRemoving })),
    );
  }

  /** The registry has only the beginning of a long key, so a scan finds the rest. Undefined if no such key exists. */
  private async findKey({ subject }: Trigger, authContext: AuthContext): Promise<Uint8Array | undefined> {
    const { key: prefix, keyBytes } = keyOfSubject(subject);
    if (prefix.length === keyBytes) return prefix;
    const found: Uint8Array[] = [];
    let from = 0;
    do {
      const { entries, next } = await this.deps.service.scanFrom(authContext, from, prefix, SCAN_PAGE_KEYS);
      found.push(...entries.filter(({ key }) => keySubject(key) === subject).map(({ key }) => copyBytes(key)));
      from = next;
    } while (from !== 0);
    const [first] = found;
    if (first === undefined || found.every((key) => bytesEqual(key, first))) return first;
    throw new DcacheError('INVALID_ARGUMENT', 'several keys have this beginning, length and hash; give the whole key');
  }

  private visibleTo(authContext: AuthContext): readonly Trigger[] {
    return this.deps.containment.triggers
      .filter(({ kind, subject }) => kind === 'job' || authContext.visible([keyOfSubject(subject)]).length > 0)
      .sort((a, b) => a.atMs - b.atMs);
  }

  private reportOf(trigger: Trigger): QuarantineReport {
    const { kind, subject, partition, count, atMs, nodeId, error } = trigger;
    const isRefused = this.deps.containment.quarantines.all.includes(trigger);
    const firstState = isRefused ? 'until-resynced' : 'not-quarantined';
    return {
      id: idOf(trigger),
      ...(kind === 'key' ? keyOfSubject(subject) : { job: subject.split(' ')[0], keyBytes: 0 }),
      partition,
      strikes: count,
      state: count >= STRIKES_TO_QUARANTINE ? 'quarantined' : firstState,
      sinceMs: atMs,
      nodeId,
      error,
    };
  }
}

function idOf({ kind, subject }: Trigger): string {
  return createHash('sha256').update(`${kind} ${subject}`).digest('hex').slice(0, 10);
}
