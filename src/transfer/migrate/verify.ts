/** Compares all keys and function libraries of a Redis with those of the cluster, in both directions. */
import { formatLine } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import type { Progress } from '../../base/progress-bar.js';
import { DATABASES } from '../../protocol/databases.js';
import type { ScratchSpace } from '../../redis/scratch/scratch.js';
import type { RedisCall } from '../redis-source/connection.js';
import { type Keyspace, librariesIn, LIST_LIBRARIES, type Primaries, scanKeys } from '../redis-source/primaries.js';
import { replyProblem } from '../redis-source/problems.js';
import { type SendPipeline, digestsOf, type KeyDigest } from './key-digests.js';
import type { Target } from './target.js';

const MAX_NAMED = 20;
/** Expiry times may differ by this much, because clocks do. */
const EXPIRY_TOLERANCE_MS = 1_000;

export interface Verdict {
  compared: number;
  different: number;
  /** The first differences. A function library has no database. */
  readonly differences: { readonly database?: number; readonly name: string; readonly problem: string }[];
}

export class Verifier {
  private readonly verdict: Verdict = { compared: 0, different: 0, differences: [] };
  private readonly redis: Primaries;
  private readonly target: Target;
  private readonly progress: Progress;
  private readonly scratch: ScratchSpace;

  constructor(redis: Primaries, target: Target, progress: Progress, scratch: ScratchSpace) {
    this.scratch = scratch;
    this.redis = redis;
    this.target = target;
    this.progress = progress;
  }

  async run(): Promise<Verdict> {
    const only = this.redis.topology.address.database;
    for (const keyspace of await this.redis.keyspaces())
      await this.compare(keyspace, only === undefined ? keyspace.database : 0);
    for (let targetDatabase = 0; targetDatabase < (only === undefined ? DATABASES : 1); targetDatabase++)
      await this.findExtra(targetDatabase, only ?? targetDatabase);
    const [theirs, targetDatabase] = [
      await this.redis.libraries(),
      librariesIn((await this.target.ask(0, [LIST_LIBRARIES]))[0]),
    ];
    for (const name of new Set([...theirs.keys(), ...targetDatabase.keys()]))
      if (String(theirs.get(name)) !== String(targetDatabase.get(name)))
        this.add({ name, problem: 'the function library differs' });
    for (const problem of this.redis.hidden.values()) this.add({ name: 'not compared', problem });
    await this.redis.checkSlots();
    return this.verdict;
  }

  private async compare({ connection, database }: Keyspace, targetDatabase: number): Promise<void> {
    const queryRedis: SendPipeline = (redisCalls) => connection.sendAll(redisCalls);
    const queryDcache: SendPipeline = (redisCalls) => this.target.ask(targetDatabase, redisCalls);
    const problemsOf = async (keys: readonly Buffer[]): Promise<(string | undefined)[]> => {
      if (targetDatabase >= DATABASES) return keys.map(() => 'dcache has no such database');
      const [expected, actual] = await Promise.all([
        digestsOf(queryRedis, keys, this.scratch),
        digestsOf(queryDcache, keys, this.scratch),
      ]);
      return keys.map((_, i) => problemOf(expected[i], actual[i]));
    };
    await connection.select(database);
    for await (const keys of scanKeys((redisCall) => connection.sendOne(redisCall))) {
      const first = await problemsOf(keys);
      // A key may have expired between the two reads.
      const suspects = keys.filter((_, i) => first[i] !== undefined);
      const second = await problemsOf(suspects);
      for (const [i, key] of suspects.entries()) {
        const problem = second[i];
        if (problem !== undefined) this.add({ database, name: formatLine(key), problem });
      }
      this.verdict.compared += keys.length;
      this.progress.update(this.verdict.compared, `${this.verdict.compared} keys, ${this.verdict.different} different`);
    }
  }

  private async findExtra(targetDatabase: number, database: number): Promise<void> {
    const exists = (key: Buffer): RedisCall => ['exists', key];
    const queryOne = async (redisCall: RedisCall): Promise<unknown> => {
      const [reply] = await this.target.ask(targetDatabase, [redisCall]);
      if (reply instanceof Error) throw new DcacheError('INVALID_ARGUMENT', reply.message);
      return reply;
    };
    for await (const page of scanKeys(queryOne)) {
      for (const connection of this.redis.connections) {
        const keys = page.filter((key) => this.redis.connectionFor(key) === connection);
        if (keys.length === 0) continue;
        const found =
          (await connection.trySelect(database)) === undefined ? await connection.sendAll(keys.map(exists)) : [];
        for (const reply of found) if (reply instanceof Error) throw replyProblem(connection.name, reply);
        const missing = keys.filter((_, i) => found[i] !== 1);
        const remaining = await this.target.ask(targetDatabase, missing.map(exists));
        for (const key of missing.filter((_, i) => remaining[i] !== 0))
          this.add({ database, name: formatLine(key), problem: 'the key is missing in Redis' });
      }
    }
  }

  private add(difference: Verdict['differences'][number]): void {
    if (++this.verdict.different <= MAX_NAMED) this.verdict.differences.push(difference);
  }
}

function problemOf(theirs: KeyDigest | undefined, targetDatabase: KeyDigest | undefined): string | undefined {
  // The scan in the other direction reports a key that only dcache has.
  if (theirs === undefined || theirs.type === 'none') return undefined;
  if (targetDatabase === undefined || targetDatabase.type === 'none') return 'the key is missing in dcache';
  if (theirs.type !== targetDatabase.type)
    return `the key is a ${theirs.type} in Redis and a ${targetDatabase.type} in dcache`;
  if (theirs.digest !== targetDatabase.digest) return 'the values differ';
  const [a, b] = [theirs.expiry, targetDatabase.expiry];
  const isSame =
    a === undefined || b === undefined ? a === b : Math.max(a[0], b[0]) <= Math.min(a[1], b[1]) + EXPIRY_TOLERANCE_MS;
  return isSame ? undefined : 'the expiry times differ';
}

export function verdictLines({ compared, different, differences }: Verdict): readonly string[] {
  const lines = differences.map(
    ({ database, name, problem }) =>
      `  ${database === undefined ? '' : `db ${database}: `}${name.slice(0, 100)}: ${problem}`,
  );
  if (different > lines.length) lines.push(`  and ${different - lines.length} more`);
  return [
    `${compared} keys compared, ${different === 0 ? 'no' : different} ${different === 1 ? 'difference' : 'differences'}`,
    ...lines,
  ];
}
