/**
 * Sends commands of every type to the Redis port, alone, in pipelines, in transactions and in scripts. Each client works
 * on a few key spaces of its own, and every reply must equal that of a reference store. Now and then it lets keys or
 * fields expire, so that the following commands meet their remains.
 *
 * A key space ends with the first command whose outcome is unknown. The others of that client stay checked.
 */
import { normalize, parse, type Parsed } from '../../redis-clients/differential/comparable-replies.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import type { WasDisturbed } from '../disturbances.js';
import { itemsOf, NO_REPLY, outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import { CommandGenerator, type Unit } from './command-generator.js';
import { ReferenceStore, TOO_LARGE } from './reference-store.js';
import { drawLength } from './values.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

const CLIENTS = 3;
const SPACES = 3;
const READS: Readonly<Record<string, readonly string[]>> = {
  string: ['GET'],
  hash: ['HGETALL'],
  set: ['SMEMBERS'],
  zset: ['ZRANGE', '0', '-1', 'WITHSCORES'],
  list: ['LRANGE', '0', '-1'],
  stream: ['XRANGE', '-', '+'],
  'ReJSON-RL': ['JSON.GET'],
};

export const COMMANDS: Workload = {
  name: 'commands',
  weight: 2,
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
    if (this.spaces.includes(space)) await this.perform(space, units);
  }

  async checkAll(): Promise<void> {
    const { run, client } = this;
    for (const space of [...this.spaces]) {
      const reads = [...space.generator.usedKeys].flatMap((key): Words[] => {
        const [name, ...args] = READS[String(decodeReply(space.reference.run(['TYPE', key], [key])))] ?? ['TYPE'];
        return [
          [name ?? '', key, ...args],
          ['PEXPIRETIME', key],
        ];
      });
      const replies = await run.insist(client, [['SELECT', space.database], ...reads]);
      if (reads.every((words, i) => this.compare(space, [words], [replies[i + 1] ?? NO_REPLY])))
        run.world.reach.count('key spaces equal to their reference');
    }
    for (const { database, generator } of [...this.spaces, ...this.ended])
      await run.insist(client, [['SELECT', database], ...[...generator.usedKeys].map((key) => ['DEL', key])]);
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
      const reply = own.at(-1) ?? NO_REPLY;
      const results = sent.length > 1 && reply.startsWith('*') ? itemsOf(reply) : [reply];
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
    const expected = known.map((reply, i) => normalize(commands[i] ?? [], parse(reply)));
    const actual = replies.map((reply, i) => normalize(commands[i] ?? [], parse(reply)));
    const isScript = sent[0]?.[0] === 'EVAL';
    // Lua has one value for both kinds of null.
    const shown = (all: readonly Parsed[]): string =>
      isScript ? JSON.stringify(all).replaceAll('"*-1"', () => '"$-1"') : JSON.stringify(all);
    const wanted = isScript ? withDoubles(shown(expected)) : shown(expected);
    if (shown(actual) === wanted) return true;
    this.end(space);
    if (known.includes(TOO_LARGE)) return false;
    if (space.wasDisturbed(prefix) || (generator.hasUsedTimes && !run.world.areClocksRight)) return false;
    const text = sent
      .map((words) => words.map((word) => word.slice(0, 24)).join(' '))
      .join('; ')
      .replaceAll(/[^ -~]/g, '?');
    run.fail('replies equal those of a single store', `${text}: ${difference(shown(actual), wanted)}`);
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
    const fields = names.startsWith('-')
      ? []
      : scalarsOf(decodeReply(names))
          .map(String)
          .filter(() => prng.chance(1, 2));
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
      if (run.isHealed || !this.spaces.includes(space)) return this.end(space);
      await run.pause(ttlMs);
    }
  }
}

/** Shows two long texts from just before their first difference. */
function difference(actual: string, expected: string): string {
  let at = 0;
  while (actual[at] === expected[at]) at++;
  return [actual, expected].map((text) => text.slice(Math.max(0, at - 30), at + 70)).join(' instead of ');
}

/** Rounds the integers of replies to doubles, as Lua does. 2^63 is then out of range, and becomes the smallest integer. */
function withDoubles(replies: string): string {
  return replies.replaceAll(/":(-?\d+)"/g, (_, digits: string) => `":${BigInt.asIntN(64, BigInt(Number(digits)))}"`);
}
