/** Checks when replicas learn of commits in an otherwise silent cluster (docs/internals/replication.md, I155). */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { slotOf } from '../../../src/base/slots.js';
import { slotTableOf } from '../../../src/core/cluster/map/slot-table.js';
import type { DataMessage } from '../../../src/core/replication/messages.js';
import type { PrimaryPartition } from '../../../src/core/replication/replica.js';
import { withJournals } from './calm-parameters.js';
import { A, type Director, FILLER, fillerKeys, type Scenario } from './director.js';
import { drop, isOfType } from './discard-steps.js';
import { delay } from './plug-steps.js';
import { holder, intercept, P, replicaAt, set } from './retained-steps.js';

/** Enough for an awaited commit at the slowest tick under traffic, and less than a notice is held. */
const PROMPT_MS = 100;
const OVERDUE_MS = 1_000;

function primaryOfA(sim: Director): PrimaryPartition {
  const primary = replicaAt(sim, 0).primary(0);
  assert(primary !== undefined, 'the data holder is the primary');
  return primary;
}

const lag = (sim: Director): number => primaryOfA(sim).commitIndex - (replicaAt(sim, P).state(0)?.appliedIndex ?? 0);

/** Returns the growing list of the types of the messages that a holder receives. */
function receivedAt(sim: Director, position: number): DataMessage['type'][] {
  const types: DataMessage['type'][] = [];
  intercept(sim, position, ({ type }) => types.push(type) > 0);
  return types;
}

/** Returns a key of another partition, whose write makes the primary of A send a message to the holder P. */
function neighbourKey(sim: Director): string {
  const { map } = sim.ecc;
  const [sender, receiver] = [sim.primary(A).host, sim.parityHolder(0).host];
  const partitions = map.groups.flatMap(({ holders, acting }) =>
    acting.map((_, position) => [holders[position], ...holders.slice(acting.length)].map(String)),
  );
  const index = partitions.findIndex(
    (members, at) =>
      at > 0 && [sender, receiver].includes(members[0] ?? '') && members.includes(sender) && members.includes(receiver),
  );
  assert(index > 0, 'the two nodes share another partition');
  for (let key = 0; ; key++) if (slotTableOf(map).indexOf(slotOf(fromLatin1(`${key}`))) === index) return `${key}`;
}

export const NOTICE_SCENARIOS: Record<string, Scenario> = {
  'a commit notice waits for another message': async (sim) => {
    const [atPrimary, atReplica] = [receivedAt(sim, 0), receivedAt(sim, P)];
    await set(sim, A, 'first');
    await sim.pass(PROMPT_MS);
    sim.expect('I155 b: a plain write causes one Append', [atReplica, lag(sim)], [['append'], 1]);
    await set(sim, neighbourKey(sim), 'other');
    await sim.pass();
    sim.expect('I155 b: the notice goes with a message of another partition', lag(sim), 0);

    await sim.pass(OVERDUE_MS);
    atPrimary.length = atReplica.length = 0;
    await set(sim, A, 'second');
    await sim.pass(OVERDUE_MS);
    sim.expect('I155 b: an overdue notice is sent by itself', lag(sim), 0);
    await sim.pass(3 * OVERDUE_MS);
    sim.expect('I155 b: it is sent once', atReplica, ['append', 'commit-notice']);
    sim.expect('I155 b: it gets no reply', atPrimary, ['append-reply', 'append-reply']);
  },

  'an acknowledgement arrives after its connection was replaced': async (sim) => {
    const resume = delay(sim, 0, ({ type }) => type === 'append-reply');
    const written = set(sim, A, 'last');
    await sim.pass();
    replicaAt(sim, 0).onConnected(sim.plane(holder(sim, P)).proc.self);
    replicaAt(sim, 0).flush(sim.world.time.nowMs);
    await sim.pass();
    resume();
    await written;
    await sim.pass(OVERDUE_MS);
    sim.expect('I155 c: the replica learns of the commit', lag(sim), 0);
  },

  'a seal and a release are the last entries': async (sim) => {
    const { table } = primaryOfA(sim).store.partition;
    for (const key of fillerKeys(A)) {
      await set(sim, key, FILLER);
      await sim.pass(PROMPT_MS);
      const folded = replicaAt(sim, P).state(0)?.store.table.sealedDigest;
      sim.expect('I155 a: a seal is applied promptly', folded, table.sealedDigest);
    }
    // The discards after a flush are releases whose entries seal nothing.
    const resume = drop(sim, 0, isOfType('discard-reply'));
    replicaAt(sim, 0).primary(0)?.removeAllKeys();
    replicaAt(sim, 0).flush(sim.world.time.nowMs);
    // The Append that announces the flush must not announce the discards too.
    await sim.pass(2 * PROMPT_MS);
    resume();
    await sim.when('a segment is released', () => primaryOfA(sim).memory.releasingBytes > 0);
    await sim.pass(PROMPT_MS);
    sim.expect('I155 a: a release frees its segment promptly', primaryOfA(sim).memory.releasingBytes, 0);
  },

  'a notice carries the durable index': [
    withJournals('everysec'),
    async (sim) => {
      await set(sim, A, 'first');
      const { commitIndex } = primaryOfA(sim);
      const isKnown = (): boolean => replicaAt(sim, P).state(0)?.log.durableIndex === commitIndex;
      await sim.until('I155: the replica learns what is durable', isKnown);
    },
  ],

  'a primary leaves right after a write': async (sim) => {
    const node = sim.primary(A);
    await sim.moveLeadershipFrom(node);
    await set(sim, A, 'last');
    await new Promise<void>((resolve) => node.leave(resolve));
    await sim.pass(OVERDUE_MS);
    const former = sim.ecc.map.groups[0]?.former?.map(({ nodeId }) => nodeId);
    sim.expect('I155 a: its successor knows of the commit, and keeps it as a former member', former, [node.host]);
  },
};
