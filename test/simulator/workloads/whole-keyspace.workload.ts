/**
 * Checks that the commands on the whole keyspace are single steps (I190, I191).
 *
 * Each of three databases always holds the keys of one generation, and one token under one of several names. Clients
 * replace a generation behind a flush, rename tokens and swap databases, so any other state shows a part of a command.
 * In a fourth database a client sets each key before it deletes the previous one, so that it is never empty.
 */
import type { Words } from '../../redis-clients/differential/workload.js';
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import type { WasDisturbed } from '../disturbances.js';
import { itemsOf, outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

const DATABASES = ['5', '6', '14'];
const WALKED = '7';
const PREFIX = 'whole:';
const TOKENS = Array.from({ length: 4 }, (_, i) => `${PREFIX}token${i}`);
const RUN_ALL = "for _, line in ipairs(ARGV) do redis.call(unpack(cjson.decode(line))) end return 'done'";
const SCAN_ALL = `local all, cursor = {}, '0'
  repeat
    local page = redis.call('SCAN', cursor, 'COUNT', 2)
    cursor = page[1]
    for _, key in ipairs(page[2]) do all[#all + 1] = key end
  until cursor == '0'
  return all`;

export const WHOLE_KEYSPACE: Workload = {
  name: 'whole keyspace',
  cannotBear: ['the Map store', 'older releases'],
  covers: [],
  start(run) {
    const checker = new KeyspaceChecker(run);
    // These commands need every partition, so they often wait for a failover.
    const newClient = (): SimRedisClient => run.redisClient({ timeoutMs: run.prng.pick([3_000, 12_000]) });
    for (let i = run.prng.between(2, 3); i > 0; i--) {
      const [writer, reader] = [newClient(), newClient()];
      run.loop(() => checker.write(writer), 2 * run.thinkMs);
      run.loop(() => checker.read(reader), 2 * run.thinkMs);
    }
    const [walker, watcher, prober] = [newClient(), newClient(), newClient()];
    run.loop(() => checker.probe(prober), 8);
    run.loop(() => checker.walk(walker), 4);
    run.loop(() => checker.findWalker(watcher), 2 * run.thinkMs);
    return () => checker.finish(run.redisClient());
  },
};

class KeyspaceChecker {
  private readonly run: WorkloadRun;
  /** The number of keys in a generation. */
  private readonly size: number;
  /** Each is set once its state has been established, and tells whether that may have been lost since. */
  private wasDisturbed: WasDisturbed | undefined;
  private wasWalkerDisturbed: WasDisturbed | undefined;
  private generations = 0;
  private steps = 0;

  constructor(run: WorkloadRun) {
    this.run = run;
    this.size = run.prng.pick([1, 3, 12]);
  }

  async write(client: SimRedisClient): Promise<void> {
    const { prng, world } = this.run;
    if (this.wasDisturbed?.(PREFIX) !== false) {
      const wasDisturbed = world.disturbances.fromNow();
      const all = DATABASES.flatMap((database) => [['SELECT', database], ...this.replacement()]);
      if ((await this.transact(client, all))?.startsWith('*') === true) this.wasDisturbed = wasDisturbed;
      return;
    }
    const [database, other] = [prng.pick(DATABASES), prng.pick(DATABASES)];
    const actions: readonly (() => Promise<unknown>)[] = [
      () => this.transact(client, [['SELECT', database], ...this.replacement()]),
      () => client.ask(...inScript([['SELECT', database], ...this.replacement()])),
      () => client.ask('SWAPDB', database, other),
      () => this.transact(client, [['SWAPDB', database, other], ['SELECT', other], ...this.replacement()]),
      () => client.send([['SELECT', database], ...TOKENS.map((from) => ['RENAME', from, prng.pick(TOKENS)])]),
      () => client.send([['SELECT', database], ...TOKENS.map((from) => ['RENAME', from, prng.pick(TOKENS)])]),
    ];
    await prng.pick(actions)();
  }

  async read(client: SimRedisClient): Promise<void> {
    const { prng, world, fail } = this.run;
    const { wasDisturbed, size } = this;
    if (wasDisturbed === undefined) return;
    const database = prng.pick(DATABASES);
    const [own, count] = [`${PREFIX}own`, `:${size + 1}\r\n`];
    const checks: readonly (readonly [Words | readonly Words[], (reply: string) => boolean])[] = [
      [['KEYS', '*'], (reply) => this.isWhole(reply)],
      [['EVAL_RO', SCAN_ALL, '0'], (reply) => this.isWhole(reply)],
      [['DBSIZE'], (reply) => reply === count],
      [['EXISTS', ...TOKENS], (reply) => reply === ':1\r\n'],
      [
        [['SELECT', database], ['SET', own, '1'], ['DBSIZE'], ['DEL', own], ['KEYS', '*']],
        (reply) => itemsOf(reply)[2] === `:${size + 2}\r\n` && this.isWhole(itemsOf(reply)[4] ?? ''),
      ],
    ];
    const [request, isRight] = prng.pick(checks);
    const reply = await (isOneCommand(request) ? this.ask(client, database, request) : this.transact(client, request));
    if (reply === undefined || wasDisturbed(PREFIX)) return;
    world.reach.count('whole databases read');
    if (!isRight(reply)) fail('a command on all keys is one step', `${JSON.stringify([request.flat()[0], reply])}`);
  }

  /** A read of one key waits for no other partition, so it can be frequent enough to meet a flush in progress. */
  async probe(client: SimRedisClient): Promise<void> {
    const { wasDisturbed } = this;
    if (wasDisturbed === undefined) return;
    const reply = await this.ask(client, this.run.prng.pick(DATABASES), ['GET', `${PREFIX}key0`]);
    if (reply?.startsWith('$-1') === true && !wasDisturbed(PREFIX))
      this.run.fail('a command on all keys is one step', 'GET misses a key that every generation has');
  }

  async walk(client: SimRedisClient): Promise<void> {
    const wasDisturbed = this.run.world.disturbances.fromNow();
    const keyOf = (step: number): string => `walker:${step}`;
    if ((await this.ask(client, WALKED, ['SET', keyOf(this.steps + 1), '1'])) === undefined) return;
    if (this.wasWalkerDisturbed?.('walker:') !== false) this.wasWalkerDisturbed = wasDisturbed;
    await this.ask(client, WALKED, ['DEL', keyOf(this.steps++)]);
  }

  async findWalker(client: SimRedisClient): Promise<void> {
    const { wasWalkerDisturbed } = this;
    const words = this.run.prng.pick([['KEYS', '*'], ['DBSIZE'], ['RANDOMKEY']]);
    const reply = await this.ask(client, WALKED, words);
    if (/^(?:[*:]0|\$-1)\r/.test(reply ?? '') && wasWalkerDisturbed?.('walker:') === false)
      this.run.fail('a command on all keys is one step', `${words[0]} finds no key in a database that is never empty`);
  }

  async finish(client: SimRedisClient): Promise<void> {
    const { run, wasDisturbed } = this;
    for (const database of DATABASES) {
      const [, listed = ''] = await run.insist(client, [
        ['SELECT', database],
        ['KEYS', '*'],
      ]);
      if (wasDisturbed?.(PREFIX) === false && !this.isWhole(listed))
        run.fail('a flush is applied whole or not at all', `database ${database} ends with ${JSON.stringify(listed)}`);
    }
    // A swap whose client has given up may still run, so all databases are emptied together.
    await run.insist(client, [
      inScript([...DATABASES, WALKED].flatMap((database) => [['SELECT', database], ['FLUSHDB']])),
    ]);
  }

  /** Returns the commands that replace the content of a database. All but the first key name their generation. */
  private replacement(): readonly Words[] {
    const generation = this.generations++;
    const keys = Array.from({ length: this.size - 1 }, (_, i) => `${PREFIX}key${i + 1}@${generation}`);
    // The token is a collection, which a swap renames in place.
    const token = ['RPUSH', this.run.prng.pick(TOKENS), 'token'];
    return [['FLUSHDB'], ...[`${PREFIX}key0`, ...keys].map((key) => ['SET', key, `${generation}`]), token];
  }

  private isWhole(listed: string): boolean {
    const keys = listed.startsWith('*') ? scalarsOf(decodeReply(listed)).map(String) : [];
    const generations = new Set(keys.flatMap((key) => key.split('@')[1] ?? []));
    const tokens = keys.filter((key) => TOKENS.includes(key));
    return keys.length === this.size + 1 && generations.size <= 1 && tokens.length === 1;
  }

  /** This function and the next return undefined unless the request has been executed. */
  private async ask(client: SimRedisClient, database: string, words: Words): Promise<string | undefined> {
    const [selected, reply = ''] = await client.send([['SELECT', database], words]);
    return selected === '+OK\r\n' && outcomeOf(reply) === 'done' ? reply : undefined;
  }

  private async transact(client: SimRedisClient, commands: readonly Words[]): Promise<string | undefined> {
    const reply = (await client.send([['MULTI'], ...commands, ['EXEC']])).at(-1) ?? '';
    return outcomeOf(reply) === 'done' && !reply.startsWith('-EXECABORT') ? reply : undefined;
  }
}

function inScript(commands: readonly Words[]): Words {
  return ['EVAL', RUN_ALL, '0', ...commands.map((words) => JSON.stringify(words))];
}

function isOneCommand(request: Words | readonly Words[]): request is Words {
  return typeof request[0] === 'string';
}
