/**
 * Lists the bugs that bin/mutants.mjs injects, one at a time. In `file`, the text `find`, which occurs exactly once, is
 * replaced by `put`. Each bug breaks a rule that a guarantee of dcache depends on, so the simulator must detect it.
 */

import { GET_OR_SET_MUTATIONS } from './get-or-set-mutations.mjs';
import { VOID_WRITE_MUTATIONS } from './void-write-mutations.mjs';

/**
 * @typedef {{file: string, find: string, put: string}} Edit
 * @typedef {{name: string, breaks: string, scenario?: string, world?: 'group' | 'memory' | 'mixed' | 'near' | 'scripts' | 'transactions'} & (Edit | {edits: readonly Edit[]})} Mutation
 * `scenario`: the directed scenario (../directed/) that catches it, instead of random runs.
 */

/** Makes writes take a while, as on a separate thread. `early` runs before they are durable. */
const lateWrites = (early) => ({
  file: 'src/actors/raft-state-machine.ts',
  find: '  private append(write: StorageAppend): boolean {',
  put: `  private append(write: StorageAppend): boolean {
    ${early}
    this.scheduler.after(40, () => { if (!this.stopped) this.appendMuchLater(write); });
    return true;
  }
  private appendMuchLater(asked: StorageAppend): boolean {
    const stored = this.log.initialState().hardState.commit;
    const { hardState } = asked;
    const write = { ...asked, hardState: hardState && { ...hardState, commit: Math.max(hardState.commit, stored) } };`,
});

/** @type {readonly Mutation[]} */
export const MUTATIONS = [
  ...GET_OR_SET_MUTATIONS,
  ...VOID_WRITE_MUTATIONS,
  {
    name: 'reads-pass-a-flush',
    breaks: 'I191 b: a database stays locked until it has been cleared',
    file: 'src/core/store/staged/logged-batches.ts',
    find: 'if (isExempt?.(batch) !== true && batch.flushes(key)) return true;',
    put: 'if (isExempt?.(batch) !== true && batch.flushes(key)) return false;',
  },
  {
    name: 'own-vote-and-ack-before-flush',
    scenario: 'each of two nodes with unequal speeds leads without the third',
    breaks: "a node's own vote and acknowledgement count only when they are durable",
    ...lateWrites(`for (const response of write.responses)
      if (response.type !== 'storage-append-response' && response.to === this.raftId) this.raw.stored(response);`),
  },
  {
    name: 'answer-before-flush',
    scenario: 'three nodes commit a write',
    breaks: 'votes and acknowledgements leave only when they are durable',
    ...lateWrites(`this.listener.send(write.responses.filter(
      (response): response is PeerMessage => response.type !== 'storage-append-response' && response.to !== this.raftId));`),
  },
  {
    name: 'vote-forgotten-on-restart',
    breaks: 'a vote survives a restart',
    file: 'src/core/raft/raw-node.ts',
    find: 'core.vote = hardState.vote;',
    put: 'core.vote = 0;',
  },
  {
    name: 'two-votes-in-a-term',
    breaks: 'a node votes once in a term',
    file: 'src/core/raft/election.ts',
    find: 'core.vote === from || (core.vote === 0 && core.leader === 0)',
    put: 'core.leader === 0 || core.vote === from',
  },
  {
    name: 'vote-for-a-shorter-log',
    breaks: 'a vote goes only to a log that is as up to date as one’s own',
    file: 'src/core/raft/election.ts',
    find: 'if (!mayVote || !upToDate) {',
    put: 'void upToDate; if (!mayVote) {',
  },
  {
    name: 'old-term-committed-by-counting',
    breaks: 'only entries of the present term are committed by counting (Raft paper, 5.4.2)',
    file: 'src/core/raft/replication.ts',
    find: 'if (index <= core.log.committed || core.log.term(index) !== core.term) return false;',
    put: 'if (index <= core.log.committed) return false;',
  },
  {
    name: 'heartbeat-commit-beyond-match',
    breaks: 'a heartbeat carries min(match, commit)',
    file: 'src/core/raft/replication.ts',
    find: 'const commit = Math.min(progress.match, core.log.committed);',
    put: 'const commit = core.log.committed;',
  },
  {
    name: 'follower-commits-what-it-has',
    breaks: 'a follower commits only what its leader says is committed',
    file: 'src/core/raft/follower.ts',
    find: 'log.commitTo(Math.min(commit, lastNew));',
    put: 'log.commitTo(lastNew);',
  },
  {
    name: 'truncate-on-overlap',
    breaks: 'a follower truncates on conflict only',
    file: 'src/core/raft/follower.ts',
    find: 'if (different) log.append(entries.slice(different.index - prevIndex - 1));',
    put: 'void different; log.append(entries);',
  },
  {
    name: 'previous-term-not-compared',
    scenario: 'a leader returns with a conflicting tail after two elections',
    breaks: 'an append is accepted only behind an entry that both logs have',
    file: 'src/core/raft/follower.ts',
    find: 'if (!log.matches({ index: prevIndex, term: prevTerm })) {',
    put: 'if (prevIndex > log.lastIndex()) {',
  },
  {
    name: 'read-before-first-commit',
    breaks: 'a new leader serves reads only when it has committed an entry of its term',
    file: 'src/core/raft/leader.ts',
    find: 'if (hasCommittedInTerm(core)) serveRead(core, read);',
    put: 'if (hasCommittedInTerm(core) || core.log.committed > 0) serveRead(core, read);',
  },
  {
    name: 'read-without-quorum',
    scenario: 'a deposed leader is asked to read',
    breaks: 'a leader asks a quorum before it answers a read',
    file: 'src/core/raft/replication.ts',
    find: "if (core.config.readOnlyMode === 'lease-based' || core.tracker.isSingleton(core.id)) {",
    put: "if (core.role === 'leader') {",
  },
  {
    name: 'read-confirmed-by-older-heartbeat',
    scenario: 'a deposed leader receives old heartbeat responses during a read',
    breaks: 'an answer confirms only the reads that its heartbeat was sent after',
    file: 'src/core/raft/leader.ts',
    find: `if (readCounter === 0) return undefined;
  core.reads.acknowledge(from, readCounter);`,
    put: 'core.reads.acknowledge(from, core.reads.newestCounter);',
  },
  {
    name: 'read-before-applied',
    breaks: 'a read is answered when the store has applied the index that the leader named',
    file: 'src/actors/raft-mode/read-path.ts',
    find: 'this.waiting[0].index <= appliedIndex',
    put: 'this.waiting[0].index <= appliedIndex + 2',
  },
  {
    name: 'follower-answers-reads-itself',
    breaks: 'a follower asks the leader how far it must have got',
    file: 'src/actors/raft-mode/raft-router.ts',
    find: 'this.reads.add(pending as PendingRead);',
    put: "if (this.view.role === 'follower') { this.answers.answer(pending as PendingRead); return; } this.reads.add(pending as PendingRead);",
  },
  {
    name: 'raft-id-reused-after-disk-loss',
    breaks: 'a node that lost its log comes back under a new raft id',
    file: 'src/core/cluster/membership/admission.ts',
    find: 'if (members.length > 0) return',
    put: 'if (members.length > 0 && !founders.some((founder) => founder.nodeId === self.nodeId)) return',
  },
  {
    name: 'deadline-means-not-done',
    breaks: 'a write that times out in flight has an unknown outcome',
    file: 'src/actors/data/request-router.ts',
    find: "return new DcacheError('DEADLINE_EXCEEDED', message);",
    put: "return new DcacheError('NO_LEADER', message);",
  },
  {
    name: 'unknown-write-sent-again',
    breaks: 'a write of unknown outcome is not sent again',
    scenario: 'a primary dies under the clients of another node in raft mode',
    file: 'src/actors/raft-mode/raft-router.ts',
    find: ' && !mayChange(pending.request)',
    put: '',
  },
  {
    name: 'miss-kept-over-a-write',
    scenario: 'a miss is used after a delete',
    breaks: 'I14: any write to a key ends its recorded miss',
    file: 'src/core/store/noted-misses.ts',
    find: 'else if (invalidatesKey(write)) this.invalidate(write.key);',
    put: '',
  },
  {
    name: 'misses-of-an-earlier-term',
    scenario: 'a miss is used after its leader has missed a delete, and leads again',
    breaks: 'I14: a leader knows no misses of earlier terms',
    file: 'src/actors/raft-mode/write-path.ts',
    find: 'if (term === this.noted.generation && versionOrigin === this.noted.origin) return;',
    put: 'if (term >= 0) return;',
  },
  {
    name: 'answer-by-index-alone',
    scenario: 'a leader returns with a conflicting tail after two elections',
    breaks: 'a proposal is done only if the entry applied at its index has its term',
    file: 'src/actors/raft-mode/write-path.ts',
    find: 'if (entry.term !== term || reply === undefined)',
    put: 'if (reply === undefined)',
  },
  {
    name: 'membership-before-its-turn',
    breaks: 'membership changes are applied in the order of the log',
    file: 'src/actors/raft-state-machine.ts',
    find: `    for (const entry of work.entries) {
      if (entry.type === 'normal') this.listener.onEntry(entry);
      else this.applyMembership(entry);
    }`,
    put: `    for (const entry of work.entries) if (entry.type !== 'normal') this.applyMembership(entry);
    for (const entry of work.entries) if (entry.type === 'normal') this.listener.onEntry(entry);`,
  },
  {
    name: 'membership-before-its-commit-is-durable',
    breaks: 'a node that has applied a membership change knows it after a restart',
    file: 'src/actors/raft-state-machine.ts',
    find: 'if (!this.write(() => this.log.commitDurably(change.index))) return false;',
    put: '',
  },
  {
    name: 'unnamed-snapshot-removed',
    scenario: 'a snapshot overtakes the removal of older ones',
    breaks: 'I0: a snapshot file that is about to be named is kept',
    file: 'src/actors/control/snapshots/snapshot-store.ts',
    find: 'this.files.removeUpTo(snapshot.metadata.index, kept)',
    put: 'this.files.removeUpTo(Number.MAX_SAFE_INTEGER, kept)',
  },
  {
    name: 'snapshot-with-the-newest-configuration',
    breaks: 'a snapshot holds the configuration of its index',
    file: 'src/actors/control/snapshots/snapshot-store.ts',
    find: 'this.history.findLast((known) => known.index <= index)',
    put: 'this.history.at(-1)',
  },
  {
    name: 'expiry-by-own-clock',
    breaks: 'what an entry does follows from the entry alone',
    file: 'src/actors/raft-mode/state-machine.ts',
    find: 'store.advanceTime(timeMs);',
    put: 'store.advanceTime(timeMs + (index % 7 === 0 ? this.applied - index + Math.round(performance.now()) % 2 : 0));',
  },
  {
    name: 'expiry-waits-for-the-wall-clock',
    breaks: 'log time keeps its pace after a wall clock that was ahead has been corrected',
    file: 'src/core/store/log/log-clock.ts',
    find: 'return Math.floor(this.lastMs);',
    put: 'return wallMs;',
  },
  {
    name: 'clock-offset-not-applied',
    breaks: 'I34: every batch sets the clock offset of the store',
    file: 'src/actors/raft-mode/state-machine.ts',
    find: 'store.clockOffsetMs = clockOffsetMs;',
    put: '',
  },
  {
    name: 'stranger-taken-for-a-peer',
    breaks: 'nodes of two clusters do not listen to each other',
    file: 'src/core/cluster/membership/node-identity.ts',
    find: "self.clusterId !== '' && other.clusterId !== '' && self.clusterId !== other.clusterId",
    put: "self.clusterId === 'another'",
  },
  {
    name: 'founder-listens-to-strangers',
    breaks: 'a node that is founding a cluster takes no part in another one that calls at its address',
    file: 'src/actors/control/membership/peer-gate.ts',
    find: "const isForeignNode = other.clusterId !== '' && !this.knownPeers.includes(other);",
    put: 'const isForeignNode = false;',
  },
  {
    name: 'session-of-another-cluster',
    scenario: 'a write for another cluster reaches the leader',
    breaks: 'a node refuses requests that are meant for another cluster',
    file: 'src/actors/rpc-server.ts',
    find: "if (clusterId === '' || own === '' || clusterId === own) return;",
    put: 'if (own.length >= 0) return;',
  },
  {
    name: 'request-waits-for-another-cluster',
    scenario: 'a write for another cluster reaches a node without a cluster',
    breaks: 'a node that is founding a cluster does not keep requests of another one until it has a leader',
    file: 'src/actors/rpc-server.ts',
    find: "if (clusterId === '' || this.clusterId !== '') return;",
    put: 'if (clusterId.length >= 0) return;',
  },
  {
    name: 'moved-node-taken-for-a-copy',
    scenario: 'a peer finds a moved node before it hears from it',
    breaks: 'a node that has moved is listened to by those who have found it there',
    file: 'src/actors/control/membership/membership.ts',
    find: 'this.deps.connected().get(nodeIdentity.raftId) === before?.controlAddress',
    put: 'this.deps.connected().has(nodeIdentity.raftId)',
  },
  {
    name: 'no-vote-for-the-eighth',
    scenario: 'one of eight founders loses its disk',
    breaks: 'a founder that has lost its disk votes again, however many have founded the cluster',
    file: 'src/core/cluster/membership/membership-plan.ts',
    find: 'MAX_VOTERS, founders.length, voters.length,',
    put: 'MAX_VOTERS,',
  },
  {
    name: 'addresses-of-the-log-alone',
    breaks: 'where a member says that it is counts more than where the log has it',
    file: 'src/actors/control/membership/peer-gate.ts',
    find: "if (raftId === 0 || clusterId === '') return false;",
    put: 'if (raftId >= 0) return false;',
  },
  {
    name: 'script-on-what-has-changed',
    breaks: 'what a script has done is carried out only if its keys are still as it has read them',
    file: 'src/actors/raft-mode/script-path.ts',
    find: 'unchanged: seen,',
    put: 'unchanged: requests.length > 0 ? [] : seen,',
  },
  {
    name: 'value-kept-packed-with-a-closed-dictionary',
    scenario: 'dictionaries change while writes are in flight',
    breaks: 'I22: a value that comes packed with another dictionary than the open one is stored as it is',
    file: 'src/core/store/log/logged-compression.ts',
    find: 'if (dictionaryNumbers.every((number) => number === this.open)) return write;',
    put: 'if (dictionaryNumbers.length >= 0) return write;',
  },
  {
    name: 'leader-compresses-while-it-applies',
    scenario: 'records change while they are recompressed in raft mode',
    breaks: 'I69: in raft mode compressed bytes reach a store only through the log',
    file: 'src/actors/compression/compression.ts',
    find: 'this.newRecompression(false)',
    put: 'this.newRecompression(true)',
  },
  {
    name: 'rewrite-replaces-a-changed-record',
    scenario: 'records change while they are recompressed in raft mode',
    breaks: 'I69: a rewrite applies only if its form decompresses to the current value',
    file: 'src/core/store/compression/rewrite.ts',
    find: 'const planned = prepare(store, rewrite, true);',
    put: 'const planned = prepare(store, rewrite, false);',
  },
  {
    name: 'pass-overlooks-buckets-and-pages',
    scenario: 'records change while they are recompressed in ecc mode',
    breaks: 'I21: a pass finds the old dictionary in records of every kind',
    file: 'src/core/store/compression/recompression.ts',
    find: 'const isObsolete = dictionaryOf(',
    put: 'const isObsolete = record.kind % 4 !== 3 && dictionaryOf(',
  },
  {
    name: 'retired-dictionary-waits-for-another',
    scenario: 'a flush retires the dictionaries in ecc mode',
    breaks: 'I70: a retired dictionary is dropped even if no other is open',
    file: 'src/actors/compression/compression.ts',
    find: 'compressor.number || registry.current.retiredBelow',
    put: 'compressor.number',
  },
  {
    name: 'rewrites-fill-the-store',
    scenario: 'retired values exceed the limit with lru in raft mode',
    breaks: 'I79: a rewrite grows the data only within the headroom',
    file: 'src/core/store/reclaim/memory-limiter.ts',
    find: 'Math.max(0, HEADROOM_SHARE * this.liveLimitBytes - this.store.table.liveBytes)',
    put: 'Infinity',
  },
  {
    name: 'rewrites-fill-a-parity-holder',
    scenario: 'retired values exceed the limit of a parity holder',
    breaks: 'I79: a rewrite that grows needs headroom on every member',
    file: 'src/core/replication/peer-set.ts',
    find: 'peer.hasHeadroom = reply.lacksHeadroom !== true;',
    put: '',
  },
  {
    name: 'dictionary-forgotten-too-early',
    breaks: 'I22: a node keeps a dropped dictionary until it has applied the entries before the drop',
    file: 'src/actors/compression/compression.ts',
    find: 'this.compressor.take(dictionaries.list, dictionaries.open);',
    put: 'this.compressor.take(dictionaries.list, dictionaries.open); this.onApplied(index);',
  },
  {
    name: 'wait-forgotten-in-a-take-over',
    scenario: 'the leader changes while clients are blocked',
    breaks: 'I24: a wait moves to the node that leads its key now',
    file: 'src/service/waiting/waits.ts',
    find: 'if (entry.address === this.primaryOf(entry.ticket.key)) return entry;',
    put: "if (entry.address !== '') return entry;",
  },
  {
    name: 'turn-not-passed-on',
    breaks: 'I24: when a woken waiter leaves, the next one is woken',
    file: 'src/service/waiting/wait-queues.ts',
    find: '} else if (this.hold?.entry === entry) this.wakeNext();',
    put: '} else if (this.hold?.entry === entry) this.hold.cancel();',
  },
  {
    name: 'newest-wait-served-first',
    breaks: 'I24: who has waited longest is served',
    file: 'src/service/waiting/wait-queues.ts',
    find: 'this.entries.find(canBeWoken)',
    put: 'this.entries.findLast(canBeWoken)',
  },
  {
    name: 'events-told-by-whoever-leads',
    breaks: 'I25: only the process that has proposed an entry publishes its events',
    file: 'src/actors/raft-mode/raft-router.ts',
    find: 'onApplied(this.ownTerms.has(term) &&',
    put: 'onApplied(this.isLeader() && term > 0 &&',
  },
  {
    name: 'read-only-script-unconfirmed',
    breaks: 'I39: a read-only script runs once its read index is applied',
    file: 'src/actors/raft-mode/raft-router.ts',
    find: 'this.unlogged?.runsLocally(pending as PendingScript) === true',
    put: 'this.unlogged?.runsLocally(pending as PendingScript) === true && !this.unlogged.onConfirmed(pending as PendingScript)',
  },
  {
    name: 'write-free-script-unconfirmed',
    world: 'scripts',
    breaks: 'I39: a script that wrote nothing is answered once it is confirmed',
    file: 'src/actors/raft-mode/unlogged-scripts.ts',
    find: 'readSet.seen.length > 0 && this.maybeConfirm(pending)',
    put: 'false',
  },
  {
    name: 'read-only-script-expires-keys',
    world: 'scripts',
    breaks: 'I39: the clock of a read-only script stops before the next expiry',
    file: 'src/actors/raft-mode/unlogged-scripts.ts',
    find: 'store.isMaintenanceDueAt(nowMs)',
    put: 'false',
  },
  {
    name: 'unlogged-script-expires-keys',
    world: 'scripts',
    breaks: 'I39: a script that saw a key expire is logged',
    file: 'src/actors/raft-mode/script-path.ts',
    find: 'isReadOnly && unlogged.areUnchanged(seen)',
    put: 'isReadOnly',
  },
  {
    name: 'unlogged-delete-keeps-miss',
    world: 'scripts',
    breaks: 'I39: the delete of a missing key is logged if misses were noted',
    file: 'src/actors/raft-mode/unlogged-scripts.ts',
    find: 'if (this.deps.mayHaveNotedMisses()) return false;',
    put: '',
  },
  {
    name: 'overtaken-directory-adopted',
    breaks: 'a Sentinel directory is never replaced by an older one',
    file: 'src/core/cluster/discovery/discovery.ts',
    find: 'if (this.adopt(message.directory)) this.refreshedTick = this.now;',
    put: 'this.directory = message.directory; this.refreshedTick = this.now;',
  },
  {
    name: 'master-returns-to-first-node',
    breaks: 'the master name stays on a node that is up',
    file: 'src/core/cluster/discovery/discovery.ts',
    find: 'preferred: options.followsLeader ? options.nodeId : undefined,',
    put: 'preferred: nodes.find(({ isUp }) => isUp)?.nodeId,',
  },
  {
    name: 'node-report-sent-once',
    breaks: 'a node repeats its report until the directory reflects it',
    file: 'src/core/cluster/discovery/discovery.ts',
    find: 'if (isRepetition && (isReflected || this.now - lastReported.tick < this.intervalTicks)) return NOTHING;',
    put: 'if (isRepetition || (isReflected && this.now < 0)) return NOTHING;',
  },
];
