/**
 * Sends commands of every type to the Redis port, alone, in pipelines, in transactions and in scripts. Each client works
 * on a few key spaces of its own, and every reply must equal that of a reference store. Now and then it lets keys or
 * fields expire, so that the following commands meet their remains.
 *
 * A key space ends with the first command whose outcome is unknown. The others of that client stay checked.
 */
import type { Words } from '../../redis-clients/differential/workload.js';
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import type { WasDisturbed } from '../disturbances.js';
import { NO_REPLY, outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import { CommandGenerator, type Unit } from './command-generator.js';
import { describeCommands, differenceOfReplies, readsOfKey, resultsOf } from './reference-replies.js';
import { ReferenceStore, TOO_LARGE } from './reference-store.js';
import { drawLength } from './values.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

const CLIENTS = 3;
const SPACES = 3;

export const COMMANDS: Workload = {
  name: 'commands',
  weight: 3,
  cannotBear: ['the Map store'],
  covers: ['request overwrite', 'hash change add', 'hash change edit', 'hash change rename', 'hash change sweep'],
  start(run) {
    const clients = Array.from({ length: CLIENTS }, (_, i) => new CommandClient(run, `cmd${i}:`));
    for (const client of clients) run.loop(() => client.step());
    return async () => {
      await Promise.all(clients.map((client) => client.checkAll()));
    };
  },
};

interface KeySpace {
  readonly prefix: string;
  readonly database: string;
  readonly generator: CommandGenerator;
  readonly reference: ReferenceStore;
  readonly wasDisturbed: WasDisturbed;
}

class CommandClient {
  private readonly run: WorkloadRun;
  private readonly client: SimRedisClient;
  private readonly name: string;
  private readonly spaces: KeySpace[];
  private readonly ended: KeySpace[] = [];
  private count = 0;

  constructor(run: WorkloadRun, name: string) {
    this.run = run;
    this.name = name;
    this.client = run.redisClient();
    this.spaces = Array.from({ length: SPACES }, () => this.newSpace());
  }

  async step(): Promise<void> {
    const { prng, world } = this.run;
    const space = prng.pick(this.spaces);
    space.generator.mayUseTimes = world.areClocksRight;
    if (prng.chance(1, 12)) await this.letExpire(space);
    const units = Array.from({ length: prng.pick([1, 1, 1, 3, 8]) }, () => space.generator.nextUnit());
    // A wrong effect shows only until the next write to its key, and most commands do not reveal a TTL.
    const keys = prng.chance(1, 2) ? units.flatMap((unit) => unit.keys) : [];
    if (this.spaces.includes(space)) await this.perform(space, units);
    const reads = this.readsOf(space, new Set(keys)).map((words): Unit => ({
      commands: [words],
      sent: [words],
      keys: [],
    }));
    if (this.spaces.includes(space) && reads.length > 0) await this.perform(space, reads);
  }

  async checkAll(): Promise<void> {
    const { run, client } = this;
    for (const space of [...this.spaces]) {
      const reads = this.readsOf(space, space.generator.usedKeys);
      const replies = await run.insist(client, [['SELECT', space.database], ...reads]);
      if (reads.every((words, i) => this.compare(space, [words], [replies[i + 1] ?? NO_REPLY])))
        run.world.reach.count('key spaces equal to their reference');
    }
    for (const { database, generator } of [...this.spaces, ...this.ended])
      await run.insist(client, [['SELECT', database], ...[...generator.usedKeys].map((key) => ['DEL', key])]);
  }

  /** Returns the commands that read everything about the keys. */
  private readsOf({ reference }: KeySpace, keys: ReadonlySet<string>): readonly Words[] {
    return [...keys].flatMap((key) => readsOfKey(key, reference.run(['TYPE', key], [key])));
  }

  private newSpace(): KeySpace {
    const { prng, world } = this.run;
    const prefix = `${prng.chance(1, 2) ? `{${prng.below(8)}}` : ''}${this.name}${this.count++}:`;
    const generator = new CommandGenerator(prng, prefix, () => drawLength(world, prng));
    return {
      prefix,
      database: prng.pick(['0', '0', '0', '1', '9']),
      generator,
      reference: new ReferenceStore(generator.needsSegments),
      wasDisturbed: world.disturbances.fromNow(),
    };
  }

  private end(space: KeySpace): void {
    if (!this.spaces.includes(space)) return;
    this.ended.push(space);
    this.spaces[this.spaces.indexOf(space)] = this.newSpace();
  }

  /** Returns the replies, unless the database could not be selected. The commands have then run in another one. */
  private async send(space: KeySpace, pipeline: readonly Words[]): Promise<readonly string[] | undefined> {
    const [selected, ...replies] = await this.client.send([['SELECT', space.database], ...pipeline]);
    if (selected === '+OK\r\n') return replies;
    this.end(space);
    return undefined;
  }

  private async perform(space: KeySpace, units: readonly Unit[]): Promise<void> {
    const replies = await this.send(
      space,
      units.flatMap(({ sent }) => sent),
    );
    let at = 0;
    for (const { commands, sent } of replies === undefined ? [] : units) {
      const own = replies?.slice(at, (at += sent.length)) ?? [];
      const results = resultsOf(own);
      if ([...own, ...results].map(outcomeOf).includes('unknown')) return this.end(space);
      if (own.slice(0, -1).map(outcomeOf).includes('not-done')) return this.end(space);
      // A transaction may report its refusal for each command. Only a full store lets the other commands run.
      if (results.every((result) => outcomeOf(result) === 'not-done')) continue;
      const isRun = (_: unknown, i: number): boolean => results[i]?.startsWith('-OOM') !== true;
      if (!this.compare(space, commands.filter(isRun), results.filter(isRun), sent)) return;
    }
  }

  /** Runs the commands on the reference. Returns false if the replies differ, which ends the key space. */
  private compare(space: KeySpace, commands: readonly Words[], replies: readonly string[], sent = commands): boolean {
    const { run } = this;
    const { reference, generator, prefix } = space;
    const known = commands.map((words) => reference.run(words, generator.usedKeys));
    const difference = differenceOfReplies(commands, replies, known, sent[0]?.[0] === 'EVAL');
    if (difference === undefined) return true;
    this.end(space);
    if (known.includes(TOO_LARGE)) return false;
    if (space.wasDisturbed(prefix) || (generator.hasUsedTimes && !run.world.areClocksRight)) return false;
    run.fail('replies equal those of a single store', `${describeCommands(sent)}: ${difference}`);
    return false;
  }

  /**
   * Lets a key or some of its fields expire. A marker in the same slot gets the same TTL after it, so once the marker is
   * gone, that partition's clock has passed the time.
   */
  private async letExpire(space: KeySpace): Promise<void> {
    const { run } = this;
    const { prng, world } = run;
    const { reference, generator } = space;
    const existing = [...generator.usedKeys].filter((key) => reference.run(['EXISTS', key], [key]) === ':1\r\n');
    if (existing.length === 0) return;
    const key = prng.pick(existing);
    const marker = key.includes('{') ? `${key}:marker` : `{${key}}`;
    const ttlMs = prng.between(1, 60);
    const names = world.areClocksRight ? reference.run(['HKEYS', key], [key]) : '-';
    const takesAll = prng.chance(1, 2);
    const fields = names.startsWith('-')
      ? []
      : scalarsOf(decodeReply(names))
          .map(String)
          .filter(() => takesAll || prng.chance(1, 2));
    generator.hasUsedTimes ||= fields.length > 0;
    const expire =
      fields.length > 0
        ? ['HPEXPIRE', key, `${ttlMs}`, 'FIELDS', `${fields.length}`, ...fields]
        : ['PEXPIRE', key, `${ttlMs}`];
    const replies = await this.send(space, [['MULTI'], expire, ['SET', marker, '', 'PX', `${ttlMs}`], ['EXEC']]);
    if (replies?.at(-1)?.startsWith('*2') !== true) return this.end(space);
    reference.run(fields.length > 0 ? ['HDEL', key, ...fields] : ['DEL', key], [key]);
    await run.pause(ttlMs);
    // A hash whose fields have all expired exists until it is swept.
    const isEmptied = fields.length > 0 && reference.run(['EXISTS', key], [key]) === ':0\r\n';
    while ((await this.send(space, [['EXISTS', marker, ...(isEmptied ? [key] : [])]]))?.[0] !== ':0\r\n') {
      // Otherwise the run fails if the key outlasts the time for recovery.
      const mayStay = space.wasDisturbed(space.prefix) || !world.areClocksRight;
      if ((run.isHealed && mayStay) || !this.spaces.includes(space)) return this.end(space);
      await run.pause(ttlMs);
    }
  }
}
