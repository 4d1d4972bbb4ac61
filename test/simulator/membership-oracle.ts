/** Derives, from the committed entries alone, which configuration is in effect from which entry on. */
import { decodeConfChange } from '../../src/core/raft/conf-change.js';
import { changeConfiguration } from '../../src/core/raft/configuration.js';
import { majorityIndex } from '../../src/core/raft/quorum.js';
import { EMPTY_CONF_STATE, type ConfState, type Entry } from '../../src/core/raft/types.js';

interface ActiveConfig {
  readonly from: number;
  readonly conf: ConfState;
}

export class MembershipOracle {
  private readonly history: ActiveConfig[];

  /** @param founders The number of founding nodes. Their Raft IDs are 1, 2, ... */
  constructor(founders: number) {
    const voters = Array.from({ length: founders }, (_, i) => i + 1);
    this.history = [{ from: 0, conf: { ...EMPTY_CONF_STATE, voters } }];
  }

  /** The next committed entry. False for a membership change that does not fit the configuration before it. */
  onCommitted(entry: Entry): boolean {
    if (entry.type === 'normal') return true;
    const change = decodeConfChange(entry.data);
    if (change === undefined) return false;
    const outcome = changeConfiguration(this.at(entry.index), change);
    if (outcome.type !== 'changed') return false;
    this.history.push({ from: entry.index, conf: outcome.conf });
    return true;
  }

  /** The configuration after applying entry `index`. */
  at(index: number): ConfState {
    return this.history.findLast(({ from }) => from <= index)?.conf ?? EMPTY_CONF_STATE;
  }

  /**
   * Returns whether a quorum holds entry `index`, in a configuration that its leader may have used. That is the
   * configuration of some earlier entry, since a change takes effect when it is applied and at most one is pending.
   */
  quorumHolds(index: number, holds: (raftId: number) => boolean): boolean {
    const newest = this.history.findLastIndex(({ from }) => from <= index);
    const candidates = this.history.slice(Math.max(0, newest - 2), newest + 1);
    return candidates.some(({ conf }) =>
      [conf.voters, conf.votersOutgoing].every(
        (half) => half.length === 0 || majorityIndex(half, (raftId) => (holds(raftId) ? 1 : 0)) === 1,
      ),
    );
  }
}
