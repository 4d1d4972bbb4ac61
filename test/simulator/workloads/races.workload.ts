/**
 * Sends a few conflicting commands at the same moment, each on its own connection. Their replies and the state that they
 * leave must be those of a reference store in some serial order.
 *
 * Independent clients seldom meet between two steps of one command, and those of `commands` share no keys. Each race
 * has new keys, and is not judged unless all its commands were executed.
 */
import type { Words } from '../../redis-clients/differential/workload.js';
import { outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import { SHORT_KEY_BYTES } from '../scenario/ecc-parameters.js';
import { RaceGenerator, type Unit } from './command-generator.js';
import { describeCommands, differenceOfReplies, readsOfKey, resultsOf } from './reference-replies.js';
import { ReferenceStore, TOO_LARGE } from './reference-store.js';
import { drawLength } from './values.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

const TRACKS = 2;
const RIVALS = 3;
/** The value of a long key is rewritten whole, where that of a short one is patched. */
const KEY_PADDINGS = [0, 0, 100, SHORT_KEY_BYTES - 100];

export const RACES: Workload = {
  name: 'races',
  weight: 2,
  cannotBear: ['the Map store'],
  covers: [],
  start(run) {
    const tracks = Array.from({ length: TRACKS }, (_, i) => new Track(run, `race${i}:`));
    for (const track of tracks) run.loop(() => track.race());
    return async () => {
      const deletes = tracks.flatMap(({ leftovers }) => leftovers).flatMap(deletesOf);
      if (deletes.length > 0) await run.insist(run.redisClient(), deletes);
    };
  },
};

/** Commands that have taken effect together, with one reply for each. */
interface Executed extends Pick<Unit, 'commands' | 'sent'> {
  readonly replies: readonly string[];
}

/** Runs one race after another. */
class Track {
  /** The keys of the races that may have left some. */
  readonly leftovers: ReadonlySet<string>[] = [];
  private readonly run: WorkloadRun;
  private readonly name: string;
  private clients: readonly SimRedisClient[] = [];
  private count = 0;

  constructor(run: WorkloadRun, name: string) {
    this.run = run;
    this.name = name;
  }

  async race(): Promise<void> {
    const { prng, world, fail } = this.run;
    if (!this.clients.some(({ isConnected }) => isConnected)) this.clients = this.newClients();
    const tag = prng.chance(1, 2) ? `{${prng.below(8)}}` : '';
    const prefix = `${tag}${this.name}${this.count++}:${'.'.repeat(prng.pick(KEY_PADDINGS))}`;
    const generator = new RaceGenerator(prng, prefix, () => drawLength(world, prng));
    const wasDisturbed = world.disturbances.fromNow();
    const keys = generator.usedKeys;

    const setup = await this.pipeline(generator.nextSetup());
    const rivals = setup && (await this.atOnce(generator.nextRivals(prng.between(2, RIVALS))));
    const types = rivals && (await this.pipeline([...keys].map((key) => ['TYPE', key])));
    const reads =
      types && (await this.pipeline([...keys].flatMap((key, i) => readsOfKey(key, types.replies[i] ?? ''))));
    if (reads === undefined || (await this.pipeline(deletesOf(keys))) === undefined) this.leftovers.push(keys);
    if (setup === undefined || rivals === undefined || reads === undefined || wasDisturbed(prefix)) return;

    const reference = new ReferenceStore(generator.needsSegments);
    const differences: string[] = [];
    for (const order of ordersOf(rivals)) {
      const difference = firstDifference(reference, [setup, ...order, reads], keys);
      if (difference === TOO_LARGE) return;
      if (difference === undefined) return world.reach.count('races with a serial order');
      differences.push(difference);
    }
    const commands = [setup, ...rivals].map(({ sent }) => describeCommands(sent)).join(' | ');
    fail('concurrent commands have a serial order', `${commands}: ${differences.join(' | ')}`);
  }

  /** Requests that enter at one node reach their primary closer together. */
  private newClients(): readonly SimRedisClient[] {
    const { prng, world } = this.run;
    for (const client of this.clients) client.close();
    const options = prng.chance(2, 3) ? { node: prng.pick(world.nodes) } : {};
    return Array.from({ length: RIVALS }, () => this.run.redisClient(options));
  }

  /** Returns undefined unless all commands were executed. */
  private async pipeline(commands: readonly Words[]): Promise<Executed | undefined> {
    const replies = await this.run.prng.pick(this.clients).send(commands);
    if (areDone(replies)) return { commands, sent: commands, replies };
    for (const client of this.clients) client.close();
    return undefined;
  }

  /** Returns the units in the order of their replies, which is the likeliest, or undefined unless all were executed. */
  private async atOnce(units: readonly Unit[]): Promise<readonly Executed[] | undefined> {
    const executed: Executed[] = [];
    const send = async (unit: Unit, i: number): Promise<void> => {
      const all = (await this.clients[i]?.send(unit.sent)) ?? [];
      const replies = resultsOf(all);
      if (areDone([...all, ...replies])) executed.push({ ...unit, replies });
    };
    await Promise.all(units.map(send));
    return executed.length === units.length ? executed : undefined;
  }
}

function areDone(replies: readonly string[]): boolean {
  return replies.every((reply) => outcomeOf(reply) === 'done');
}

function deletesOf(keys: ReadonlySet<string>): readonly Words[] {
  return [...keys].map((key) => ['DEL', key]);
}

function* ordersOf<Item>(items: readonly Item[]): Generator<readonly Item[]> {
  if (items.length === 0) yield [];
  for (const [i, item] of items.entries()) for (const rest of ordersOf(items.toSpliced(i, 1))) yield [item, ...rest];
}

/** Empties the reference and repeats the steps on it. Returns TOO_LARGE if it cannot. */
function firstDifference(
  reference: ReferenceStore,
  steps: readonly Executed[],
  keys: ReadonlySet<string>,
): string | undefined {
  reference.run(['DEL', ...keys], keys);
  for (const { commands, sent, replies } of steps) {
    const expected = commands.map((words) => reference.run(words, keys));
    if (expected.includes(TOO_LARGE)) return TOO_LARGE;
    const difference = differenceOfReplies(commands, replies, expected, sent[0]?.[0] === 'EVAL');
    if (difference !== undefined) return difference;
  }
  return undefined;
}
