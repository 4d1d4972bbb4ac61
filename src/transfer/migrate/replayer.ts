/**
 * Applies the commands of an AOF or a replication stream to the cluster, at most once each, and in order for each key.
 * A transaction is applied only when all of it has arrived, but not atomically, so that it may have any size.
 *
 * One pipeline is in flight at a time. It is divided among the primaries of its keys, unless one of its writes has keys
 * of several, or may use keys that it does not name.
 */
import type { Connection } from '../../admin/connection.js';
import { DcacheError } from '../../base/errors.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { DATABASES, keyIn } from '../../protocol/databases.js';
import { COMMANDS } from '../../redis/commands/command-table.js';
import { hasArity } from '../../redis/definition/command.js';
import { IDEMPOTENCY_DROPPED } from '../../redis/rdb/dump-streams.js';
import type { ReplayCommand } from '../../redis/rdb/read-commands.js';
import { extractKeys } from '../../redis/spec/key-arguments.js';
import type { RedisCall } from '../redis-source/connection.js';
import { addsIdempotencyRecord, isNoOp, toClientCommand, wordAt } from './log-forms.js';
import { restorableDump } from './restorable-dump.js';
import type { WriterRules } from './server-rules.js';
import { ANY_NODE, isTransient, Target } from './target.js';

/** A key, in the source's numbering of databases. */
export interface SourceKey {
  readonly database: number;
  readonly key: Buffer;
}

/** A command with the source database that it ran in. */
export interface Write {
  readonly database: number;
  /** The name in lower case. */
  readonly name: string;
  readonly args: readonly Buffer[];
}

export interface ReplayerDeps {
  readonly target: Target;
  readonly leftOut: OmissionReport;
  /** The only database that is copied, into database 0. */
  readonly onlyDatabase: number | undefined;
  /** Is called in order with each write and its reply, which is an Error if it has failed or may have. */
  readonly onReply: (write: Write, reply: unknown) => void;
}

/** These commands have no keys, and may be repeated. */
const IDEMPOTENT: ReadonlySet<string> = new Set(['flushall', 'flushdb', 'function', 'script']);
/** These commands may use keys that they do not name. */
const UNDECLARED_KEYS: ReadonlySet<string> = new Set(['eval', 'evalsha', 'fcall', 'sort']);
const PIPELINED_WRITES = 1_000;

export class Replayer {
  /** The source database of the next command. */
  database = 0;
  private readonly deps: ReplayerDeps;
  private transaction: Write[] | undefined;
  private offset = 0;

  constructor(deps: ReplayerDeps) {
    this.deps = deps;
  }

  /** Opens a connection with a replayer for commands that have no expiry times. */
  static async open(connection: Connection, omissions: OmissionReport): Promise<Replayer> {
    return Replayer.forFile(await Target.open(connection), omissions);
  }

  /** Returns a replayer for a file, whose keys cannot be fetched again after a failure. */
  static forFile(target: Target, leftOut: OmissionReport, rules?: WriterRules): Replayer {
    const onReply: ReplayerDeps['onReply'] = (write, reply) => {
      if (isTransient(reply)) {
        const problem = `the cluster failed during the replay (${reply.message})`;
        throw new DcacheError(
          'OUTCOME_UNKNOWN',
          `${problem}; the data is incomplete, so restore it again with --replace`,
        );
      }
      if (reply instanceof Error) reportFailed(leftOut, write, reply);
      else rules?.onReply(write.args, reply);
    };
    return new Replayer({ target, leftOut, onlyDatabase: undefined, onReply });
  }

  /** Returns the `endOffset` of the last command that has been applied. */
  async apply(commands: readonly ReplayCommand[]): Promise<number> {
    const writes: Write[] = [];
    for (const { args, endOffset } of commands) {
      const name = wordAt(args, 0);
      if (addsIdempotencyRecord(args) && this.targetOf(this.database) !== undefined)
        this.deps.leftOut.add('metadata', args[1] ?? Buffer.alloc(0), IDEMPOTENCY_DROPPED);
      if (name === 'select') this.database = Number(wordAt(args, 1));
      else if (name === 'multi') this.transaction = [];
      else if (name === 'exec') {
        for (const write of this.transaction ?? []) writes.push(write);
        this.transaction = undefined;
      } else if (!isNoOp(args)) (this.transaction ?? writes).push({ database: this.database, name, args });
      if (this.transaction === undefined) this.offset = endOffset;
    }
    if (writes.length > 0) await this.deps.target.exclusively(() => this.write(writes));
    return this.offset;
  }

  close(): void {
    this.deps.target.close();
  }

  /** Returns the database that a source database is copied to, if any. */
  targetOf(database: number): number | undefined {
    const { onlyDatabase } = this.deps;
    if (onlyDatabase !== undefined) return database === onlyDatabase ? 0 : undefined;
    return database < DATABASES ? database : undefined;
  }

  private async write(writes: readonly Write[]): Promise<void> {
    const { leftOut, onlyDatabase, onReply } = this.deps;
    const pipeline: Write[] = [];
    for (const write of writes) {
      const databases = databasesOf(write);
      if (databases.length > 0 && databases.every((each) => this.targetOf(each) === undefined)) {
        if (onlyDatabase === undefined)
          leftOut.add('database', subjectOf(write), `a write to database ${write.database}`);
      } else if (databases.length > 1 && databases.some((each) => this.targetOf(each) !== each)) {
        await this.send(pipeline.splice(0));
        onReply(write, new Error('it involves a database that is not copied'));
      } else if (IDEMPOTENT.has(write.name)) {
        await this.send(pipeline.splice(0));
        onReply(write, await this.sendIdempotent(write));
      } else if (pipeline.push(write) === PIPELINED_WRITES) await this.send(pipeline.splice(0));
    }
    await this.send(pipeline);
  }

  private async sendIdempotent({ name, args, database }: Write): Promise<unknown> {
    const { target, onlyDatabase } = this.deps;
    let redisCall = redisCallOf(args);
    if (name === 'flushall' && onlyDatabase !== undefined) redisCall = ['flushdb'];
    if (name === 'function' && wordAt(args, 1) === 'load')
      redisCall = ['call', 'FUNCTION', 'LOAD', 'REPLACE', args.slice(-1)];
    return (await target.ask(this.targetOf(database) ?? 0, [redisCall]))[0];
  }

  private async send(writes: readonly Write[]): Promise<void> {
    if (writes.length === 0) return;
    const replies = new Map<Write, unknown>();
    const outcomes = await Promise.allSettled(
      [...this.divide(writes)].map(async ([nodeId, part]) => {
        for (const [i, reply] of (await this.sendTo(nodeId, part)).entries()) replies.set(part[i]!, reply);
      }),
    );
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
    for (const write of writes) this.deps.onReply(write, replies.get(write));
  }

  /** Returns the writes for each node. No key occurs in the writes of two nodes. */
  private divide(writes: readonly Write[]): ReadonlyMap<string, readonly Write[]> {
    const parts = new Map<string, Write[]>();
    for (const write of writes) {
      const [nodeId, ...others] = (keysOf(write) ?? []).map(({ database, key }) =>
        this.deps.target.nodeOf(keyIn(this.targetOf(database) ?? 0, key)),
      );
      if (nodeId === undefined || others.some((other) => other !== nodeId) || UNDECLARED_KEYS.has(write.name))
        return new Map([[ANY_NODE, writes]]);
      const part = parts.get(nodeId);
      if (part === undefined) parts.set(nodeId, [write]);
      else part.push(write);
    }
    return parts;
  }

  /** Returns the reply to each write. */
  private async sendTo(nodeId: string, writes: readonly Write[]): Promise<readonly unknown[]> {
    const { target, leftOut } = this.deps;
    const redisCalls: RedisCall[] = [];
    const targets = writes.map(({ database, name, args }, i) => {
      if (database !== writes[i - 1]?.database) redisCalls.push(['select', this.targetOf(database) ?? 0]);
      const [, key, , dump] = args;
      const form = name.startsWith('restore') && key && dump ? args.with(3, restorableDump(key, dump, leftOut)) : args;
      return redisCalls.push(redisCallOf(toClientCommand(form))) - 1;
    });
    const replies = await target.send(redisCalls, nodeId);
    const unselected = replies.find((reply, i) => redisCalls[i]?.[0] === 'select' && reply instanceof Error);
    // Unless the connection broke, the commands behind it have run in the wrong database.
    if (unselected instanceof Error && !(unselected instanceof DcacheError))
      throw new DcacheError('OUTCOME_UNKNOWN', `SELECT failed (${unselected.message}); start again with --replace`);
    return targets.map((at) => replies[at]);
  }
}

const redisCallOf = (args: readonly Buffer[]): RedisCall => [
  'callBuffer',
  wordAt(args, 0).toUpperCase(),
  args.slice(1),
];

/** Returns the databases that a command names or runs in, or none if it concerns the whole server. */
export function databasesOf({ name, args, database }: Write): readonly number[] {
  if (name === 'swapdb') return [Number(wordAt(args, 1)), Number(wordAt(args, 2))];
  if (name === 'move') return [database, Number(wordAt(args, 2))];
  const option = name === 'copy' ? args.findIndex((_, at) => at > 2 && wordAt(args, at) === 'db') : -1;
  if (option >= 0) return [database, Number(wordAt(args, option + 1))];
  return IDEMPOTENT.has(name) && name !== 'flushdb' ? [] : [database];
}

/** Returns the keys that a command may use, or undefined if dcache does not know the command. */
export function keysOf(write: Write): readonly SourceKey[] | undefined {
  const command = COMMANDS.get(write.name);
  if (command === undefined || !hasArity(command, write.args.length)) return undefined;
  const keys = extractKeys(command, write.args.slice(1));
  const databases = databasesOf(write);
  if (write.name === 'copy') return keys.map((key, i) => ({ database: databases[i] ?? write.database, key }));
  return databases.flatMap((database) => keys.map((key) => ({ database, key })));
}

export function reportFailed(omissions: OmissionReport, write: Write, { message }: Error): void {
  omissions.add(
    write.name === 'function' ? 'function' : 'command',
    subjectOf(write),
    `${write.name.toUpperCase()}: ${message}`,
  );
}

function subjectOf({ name, args }: Write): Buffer {
  const library = name === 'function' ? /name=(\S+)/.exec(String(args.at(-1)))?.[1] : undefined;
  return library === undefined ? Buffer.from(args[1] ?? '') : Buffer.from(library);
}
