/**
 * Applies membership changes to a configuration (Raft thesis, 4.2.1 learners, 4.3 joint consensus). It is pure: a
 * configuration is a ConfState, and a change yields either a new one or the reason why it is impossible.
 *
 * A node is a voter (incoming), an outgoing voter, a learner, or a future learner (`learnersNext`) while it is still an
 * outgoing voter. No node is both a voter and a learner.
 */
import { assertNever } from '../../base/assert.js';
import { entersJoint, leavesJoint, type ConfChange, type ConfChangeV2 } from './conf-change.js';
import type { ConfState } from './types.js';

export type ConfChangeProblem =
  /** A joint configuration is in effect, so the only possible change is to leave it. */
  | 'already-joint'
  | 'not-joint'
  /** The change would leave no voters. */
  | 'no-voters-left'
  /** More than one voter changes, which is safe only through a joint configuration. */
  | 'needs-joint';

export type ConfChangeOutcome =
  | { readonly type: 'changed'; readonly conf: ConfState }
  | { readonly type: 'impossible'; readonly problem: ConfChangeProblem };

const impossible = (problem: ConfChangeProblem): ConfChangeOutcome => ({ type: 'impossible', problem });

export function isJoint(conf: ConfState): boolean {
  return conf.votersOutgoing.length > 0;
}

/** Returns the ids of all nodes that a leader replicates to, in ascending order. */
export function memberIds(conf: ConfState): readonly number[] {
  return ascending(new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners]));
}

export function isVoter(conf: ConfState, id: number): boolean {
  return conf.voters.includes(id) || conf.votersOutgoing.includes(id);
}

/** Returns the configuration that results from applying `change` to `conf`. */
export function changeConfiguration(conf: ConfState, change: ConfChangeV2): ConfChangeOutcome {
  if (leavesJoint(change)) return leaveJoint(conf);
  if (isJoint(conf)) return impossible('already-joint');
  const joint = entersJoint(change);
  const draft = new Draft(conf);
  if (joint) {
    if (conf.voters.length === 0) return impossible('no-voters-left');
    draft.outgoing = new Set(conf.voters);
    draft.autoLeave = joint.autoLeave;
  }
  for (const single of change.changes) draft.apply(single);
  if (draft.voters.size === 0) return impossible('no-voters-left');
  if (!joint && draft.votersChangedSince(conf) > 1) return impossible('needs-joint');
  return { type: 'changed', conf: draft.finish() };
}

function leaveJoint(conf: ConfState): ConfChangeOutcome {
  if (!isJoint(conf)) return impossible('not-joint');
  const learners = ascending(new Set([...conf.learners, ...conf.learnersNext]));
  const left = { voters: conf.voters, votersOutgoing: [], learners, learnersNext: [], autoLeave: false };
  return { type: 'changed', conf: left };
}

/** A mutable configuration, used while changes are applied. */
class Draft {
  readonly voters: Set<number>;
  outgoing: Set<number>;
  readonly learners: Set<number>;
  readonly learnersNext: Set<number>;
  autoLeave: boolean;

  constructor(conf: ConfState) {
    this.voters = new Set(conf.voters);
    this.outgoing = new Set(conf.votersOutgoing);
    this.learners = new Set(conf.learners);
    this.learnersNext = new Set(conf.learnersNext);
    this.autoLeave = conf.autoLeave;
  }

  apply(change: ConfChange): void {
    switch (change.type) {
      case 'add-voter':
        this.remove(change.id);
        this.voters.add(change.id);
        return;
      case 'add-learner':
        this.remove(change.id);
        // An outgoing voter still votes; it becomes a learner when the joint configuration is left.
        (this.outgoing.has(change.id) ? this.learnersNext : this.learners).add(change.id);
        return;
      case 'remove':
        this.remove(change.id);
        return;
      case 'update':
        return;
      default:
        assertNever(change.type, 'membership change');
    }
  }

  /** Removes the id from all sets except the outgoing voters, which do not change. */
  private remove(id: number): void {
    this.voters.delete(id);
    this.learners.delete(id);
    this.learnersNext.delete(id);
  }

  votersChangedSince(conf: ConfState): number {
    const added = [...this.voters].filter((id) => !conf.voters.includes(id)).length;
    const removed = conf.voters.filter((id) => !this.voters.has(id)).length;
    return added + removed;
  }

  finish(): ConfState {
    return {
      voters: ascending(this.voters),
      votersOutgoing: ascending(this.outgoing),
      learners: ascending(this.learners),
      learnersNext: ascending(this.learnersNext),
      autoLeave: this.autoLeave,
    };
  }
}

function ascending(ids: ReadonlySet<number>): readonly number[] {
  return [...ids].sort((a, b) => a - b);
}

/**
 * Returns whether an externally supplied configuration obeys the rules above. A configuration without voters is that of
 * an empty log.
 */
export function isValidConfiguration(conf: ConfState): boolean {
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = conf;
  const lists = [voters, votersOutgoing, learners, learnersNext];
  const wellFormed = lists.every((ids) =>
    ids.every((id, i) => Number.isSafeInteger(id) && id > (i === 0 ? 0 : (ids[i - 1] ?? 0))),
  );
  return (
    wellFormed &&
    !learners.some((id) => isVoter(conf, id)) &&
    learnersNext.every((id) => votersOutgoing.includes(id) && !voters.includes(id)) &&
    (isJoint(conf) ? voters.length > 0 : learnersNext.length === 0 && !autoLeave)
  );
}
