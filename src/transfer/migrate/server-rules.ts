/**
 * Knows the logged commands whose effect depends on the server that runs them. Redis and Valkey log most random or
 * imprecise writes by their effect, but the JSON modules log commands as they were sent (docs/guides/json.md).
 *
 * A live migration copies the keys of all these commands again. A file's commands are replayed by the rules of its
 * writer where that is possible, and their keys are reported where it is not.
 */
import type { OmissionReport } from '../../base/omission-report.js';
import type { ReplayCommand } from '../../redis/rdb/read-commands.js';
import { wordAt } from './log-forms.js';

type Args = readonly Buffer[];

export function dependsOnServer(args: Args): boolean {
  return wordAt(args, 0).startsWith('json.') || unspecifiedKeyOf(args) !== undefined;
}

/** Returns the destination of a command that stores arbitrary members, or members in an arbitrary order. */
function unspecifiedKeyOf(args: Args): Buffer | undefined {
  const name = wordAt(args, 0);
  if (name !== 'sort' && name !== 'geosearchstore' && !name.startsWith('georadius')) return undefined;
  const words = args.map((_, at) => (at < 2 ? '' : wordAt(args, at)));
  if (!(name === 'sort' ? ['by', 'alpha'] : ['count', 'any']).every((word) => words.includes(word))) return undefined;
  return name === 'geosearchstore' ? args[1] : args[words.findIndex((word) => /^store(?:dist)?$/.test(word)) + 1];
}

/** The rules of RedisJSON 2, which runs in Redis 7 and earlier, are those of dcache. */
type Writer = 'redis 7' | 'redis 8' | 'valkey' | 'unknown';

/** A path of plain names and indexes, which selects the same value everywhere. */
const PLAIN_PATH = /^(?:\.|(?:\$|[a-z_]\w*)?(?:\.[a-z_]\w*|\[(?:0|[1-9]\d*)\]|\["[\w :-]+"\]|\['[\w :-]+'\])*)$/i;
const MAX_PLAIN_PATH_BYTES = 4_096;
/** These commands do the same everywhere with such a path. */
const PLAIN_COMMAND = /^json\.(?:m?set|merge|del|forget|toggle|strappend|arrappend)$/;
/** These do so if their numbers are small integers, and their indexes not negative. */
const NUMERIC_COMMAND = /^json\.(?:numincrby|arrinsert|arrpop|arrtrim)$/;
const EMPTY_DOCUMENT_BYTES = '{}'.length;
/** Beyond this many keys, one may be counted repeatedly. */
const MAX_REMEMBERED_KEYS = 10_000;

export class WriterRules {
  private readonly leftOut: OmissionReport;
  private readonly reported = new Set<string>();
  private writer: Writer = 'unknown';

  constructor(leftOut: OmissionReport) {
    this.leftOut = leftOut;
  }

  /** Takes the writer from the auxiliary fields of an AOF's base. */
  identify(aux: ReadonlyMap<string, Buffer>): void {
    const release = aux.get('redis-ver');
    if (aux.has('valkey-ver')) this.writer = 'valkey';
    else if (release !== undefined) this.writer = parseInt(String(release), 10) < 8 ? 'redis 7' : 'redis 8';
  }

  /** Reports the keys that a command leaves in doubt. Returns it with the commands that complete or check its effect. */
  translate(command: ReplayCommand): readonly ReplayCommand[] {
    const { args, endOffset } = command;
    if (!dependsOnServer(args)) return [command];
    const unspecified = unspecifiedKeyOf(args);
    if (unspecified !== undefined) this.report(unspecified, `the result of ${nameOf(args)} depends on the server`);
    const added = unspecified === undefined ? this.translateJson(args) : [];
    return [command, ...added.map((words) => ({ args: words.map((word) => Buffer.from(word)), endOffset }))];
  }

  /** Judges the replies to the checks, which are reads and so occur in no log. */
  onReply(args: Args, reply: unknown): void {
    const [name, key] = [wordAt(args, 0), args.at(-1)!];
    if (name === 'pttl' && Number(reply) >= 0) this.report(key, 'it keeps a TTL that JSON.SET ends in Valkey');
    if (name === 'json.debug' && reply === EMPTY_DOCUMENT_BYTES)
      this.report(key, 'JSON.DEL has emptied the document, which Redis 8 deletes');
    if (name === 'json.numincrby' && this.mayBeValkey && !/^\[?(?:-?\d{1,15}|null)?\]?$/.test(String(reply)))
      this.report(args[1]!, 'Valkey may give JSON.NUMINCRBY another number type');
  }

  private get mayBeValkey(): boolean {
    return this.writer === 'valkey' || this.writer === 'unknown';
  }

  private translateJson(args: Args): readonly (readonly (string | Buffer)[])[] {
    const { writer, mayBeValkey } = this;
    const name = wordAt(args, 0);
    const added: (string | Buffer)[][] = [];
    const seen = new Set<string>();
    for (let at = 1; at < args.length; at += name === 'json.mset' ? 3 : Infinity) {
      const key = args[at]!;
      const path = name === 'json.strappend' && args.length === 3 ? '$' : (args[at + 1]?.toString('latin1') ?? '$');
      const isRoot = path === '$' || path === '.';
      // Other servers resolve all paths of JSON.MSET before its first change.
      const isRepeated = seen.size === seen.add(key.toString('latin1')).size;
      if (isRepeated || (mayBeValkey && !isPortable(args, path)))
        this.report(key, `the result of ${nameOf(args)} depends on the server`);
      if (isRoot && mayBeValkey && /\.m?set$/.test(name)) added.push([writer === 'valkey' ? 'PERSIST' : 'PTTL', key]);
      if (!isRoot && (writer === 'redis 8' || writer === 'unknown') && /\.(?:del|forget)$/.test(name))
        added.push(['JSON.DEBUG', 'MEMORY', key]);
    }
    return added;
  }

  private report(key: Buffer, reason: string): void {
    const id = key.toString('latin1');
    if (this.reported.has(id)) return;
    if (this.reported.size < MAX_REMEMBERED_KEYS) this.reported.add(id);
    this.leftOut.add('command', key, `it may differ from the source: ${reason}`);
  }
}

const nameOf = (args: Args): string => wordAt(args, 0).toUpperCase();

function isPortable(args: Args, path: string): boolean {
  const name = wordAt(args, 0);
  if (path.length > MAX_PLAIN_PATH_BYTES || !PLAIN_PATH.test(path)) return false;
  if (!NUMERIC_COMMAND.test(name)) return PLAIN_COMMAND.test(name);
  const form = name === 'json.numincrby' || name === 'json.arrpop' ? /^-?\d{1,15}$/ : /^\d{1,15}$/;
  return args.slice(3, name === 'json.arrtrim' ? 5 : 4).every((number) => form.test(number.toString('latin1', 0, 20)));
}
