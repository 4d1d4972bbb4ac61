/**
 * Tests writes, with their seals, folds, moves and releases, under a crash between any two messages. The victim is the
 * primary before or after any replica has the entry, a replica, or as many nodes at a time as the erasure code
 * tolerates.
 */
import { describe, expect, it } from 'vitest';
import { visitEntry } from '../../../src/core/replication/codecs/entry-codec.js';
import { GroupSimulation } from './group-world.js';

const [K, M] = [3, 2];
const SEED = 3;
const INITIAL_WRITES = 60;
const WRITES = 24;
/** The stride does not divide the number of steps that a write takes. */
const STRIDE = 5;
const POSITION = 0;

interface Scenario {
  readonly what: string;
  /** The victims by position, with the data holders first. */
  readonly victims: readonly number[];
}

const SCENARIOS: readonly Scenario[] = [
  { what: 'its primary', victims: [0] },
  { what: 'a backup', victims: [3] },
  { what: 'its primary and a backup at once', victims: [0, 4] },
];

const COMMANDS = ['put', 'move', 'seal', 'release'] as const;
const HALF_APPLIED = 'a release is taken out of one parity shard of two';

const describeReplication = (replicatedTo: number, replicas: number): string =>
  `${replicatedTo} of ${replicas} backups have an entry that is not committed`;

/** The state of the partition at the moment of the crash. */
function crashStates({ nodes }: GroupSimulation): string[] {
  const [first] = nodes;
  const primary = first?.replica?.primary(POSITION);
  const state = first?.replica?.state(POSITION);
  const replicas = nodes.slice(K).flatMap(({ replica }) => replica?.state(POSITION) ?? []);
  if (primary === undefined || state === undefined) throw new Error('the first node leads the first partition');
  const { commitIndex, lastIndex } = primary;
  const found: string[] = [];
  if (commitIndex < lastIndex) {
    found.push(describeReplication(replicas.filter(({ log }) => log.lastIndex >= lastIndex).length, replicas.length));
  }
  for (let index = commitIndex + 1; index <= state.log.lastIndex; index++) {
    const visitor = COMMANDS.map((command) => [command, () => found.push(command)] as const);
    visitEntry(state.log.entryAt(index)?.bytes ?? new Uint8Array(0), Object.fromEntries(visitor));
  }
  for (const { number, state: stands } of state.store.table.all()) {
    const holding = replicas.filter(({ store }) => store.table.maybe(number) !== undefined).length;
    if (stands === 'releasing' && holding === 1 && replicas.length === M) found.push(HALF_APPLIED);
  }
  return found;
}

/** Returns undefined if the writes finished before step `at`. */
function play({ victims }: Scenario, at: number): readonly string[] | undefined {
  const world = new GroupSimulation(SEED, K, M);
  world.settle();
  world.writeSome(INITIAL_WRITES);
  let observed: readonly string[] | undefined;
  world.writeSome(WRITES, (turns) => {
    if (turns !== at) return false;
    observed = crashStates(world);
    for (const shardPosition of victims) world.faults.crash(shardPosition);
    expect(world.nodes.filter(({ self }) => self === undefined)).toHaveLength(victims.length);
    return true;
  });
  world.settle();
  world.writeSome(K);
  world.settle();
  world.check();
  return observed;
}

describe.each(SCENARIOS)('while a partition is written to, $what may die between any two messages', (scenario) => {
  it('and no acknowledged write is missing, and all members are identical', () => {
    const observed = new Set<string>();
    for (let at = 0; ; at += STRIDE) {
      let found: readonly string[] | undefined;
      try {
        found = play(scenario, at);
      } catch (error) {
        throw new Error(`crash at step ${at}`, { cause: error });
      }
      if (found === undefined) break;
      for (const each of found) observed.add(each);
    }
    const waiting = Array.from({ length: M + 1 }, (_, replicatedTo) => describeReplication(replicatedTo, M));
    const all = [...waiting, ...COMMANDS, HALF_APPLIED];
    expect([...observed].sort()).toEqual(all.sort());
  });
});
