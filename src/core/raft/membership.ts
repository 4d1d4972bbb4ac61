/**
 * Handles the effects of a configuration change on a node beyond the configuration itself (Raft thesis, 4). A
 * configuration takes effect when its entry, or the snapshot that contains it, is applied.
 */
import { assert } from '../../base/assert.js';
import { decodeConfChange } from './conf-change.js';
import { changeConfiguration, isVoter } from './configuration.js';
import type { RaftCore } from './core.js';
import { answerConfirmedReads, broadcastAppend, maybeCommit, maybeSendAppend } from './replication.js';
import type { ConfState, Entry } from './types.js';

/**
 * Applies a committed entry of a conf-change type. Its leader validated it against the same configuration. A change
 * that still does not fit (validation was off, or the leader is faulty) is ignored identically on every node. So is a
 * change that a newer snapshot already contains.
 */
export function applyConfChange(core: RaftCore, entry: Entry): ConfState {
  const { conf } = core.tracker;
  if (entry.index <= core.confIndex) return conf;
  assert(entry.type !== 'normal', 'only membership changes change the membership');
  const change = decodeConfChange(entry.data);
  const outcome = change && changeConfiguration(conf, change);
  switchToConfiguration(core, outcome?.type === 'changed' ? outcome.conf : conf, entry.index);
  return core.tracker.conf;
}

/** Switches to `conf`, the configuration after applying entry `index`. */
export function switchToConfiguration(core: RaftCore, conf: ConfState, index: number): void {
  core.confIndex = index;
  core.tracker.switchTo(conf, core.log.lastIndex());
  if (core.role !== 'leader') return;
  const own = core.tracker.of(core.id);
  if (!own || own.isLearner) {
    if (core.config.stepDownOnRemoval) core.becomeFollower(core.term, 0);
    return;
  }
  // A smaller quorum may have what it needs by now; new members need not wait for the next heartbeat.
  if (maybeCommit(core)) broadcastAppend(core);
  else {
    for (const [id, progress] of core.tracker.members()) {
      if (id !== core.id) maybeSendAppend(core, id, progress, false);
    }
  }
  answerConfirmedReads(core);
  if (!isVoter(conf, core.leadTransferee)) core.leadTransferee = 0;
}
