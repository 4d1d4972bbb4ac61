/**
 * Generates pipelines from a seed. Few keys, long pipelines and transactions that name several keys make it likely that a command still
 * waits for a key when a later one names it, which is where ordering faults show.
 */
import { Prng } from '../../../src/base/prng.js';
import { type Family, TEMPLATES } from './templates.js';

export type Words = readonly string[];

const TYPES = ['string', 'hash', 'set', 'list', 'zset', 'stream'] as const;
/** The families that work on strings and sorted sets. */
const DERIVED = ['bitmap', 'hyperloglog', 'geo'] as const;
const KEYS_PER_TYPE = 3;
const VALUES = ['0', '7', '-3', '', 'text', '\xff\r\n\0'];
/** Expiry times are absolute and far away, so that both servers report the same ones. */
const YEAR_2100_MS = 4_102_444_800_000;
/** Short TTLs end while a workload runs. */
export const MAX_TTL_MS = 40;
export const CALL_SCRIPT = 'return redis.call(unpack(ARGV))';

/** The command that decides the form of a reply: the one that a script calls, or the command itself. */
export function effectiveCommand(words: Words): Words {
  return words[1] === CALL_SCRIPT ? words.slice(3 + Number(words[2])) : words;
}

export class Workload {
  /** Selects the protocol and the database, and empties the server. */
  readonly setup: readonly Words[];
  protected readonly random: Prng;
  protected readonly families: readonly Family[];
  /** Keys share a hash slot through this tag or through their database. In the other seeds they span partitions. */
  private readonly tag: string;
  /** Long members spread a collection over many pages. */
  private readonly padding: string;
  private readonly members: number;
  private lastId = 0;
  protected namedKeys: string[] = [];
  protected keysPerType = KEYS_PER_TYPE;

  constructor(seed: number, families?: readonly Family[], tag?: string) {
    this.random = new Prng(seed);
    const database = this.pick([0, 0, 1, 9]);
    this.tag = tag ?? (database === 9 || seed % 12 < 7 ? '' : `{${seed}}`);
    this.families = families ?? [
      'key',
      'string',
      TYPES[seed % TYPES.length] ?? 'string',
      this.pick(TYPES),
      DERIVED[seed % DERIVED.length] ?? 'bitmap',
    ];
    this.padding = '.'.repeat(this.pick([0, 0, 700]));
    this.members = this.pick([5, 60]);
    this.setup = [['HELLO', this.pick(['2', '3'])], ['SELECT', String(database)], ['FLUSHALL']];
  }

  /** Commands to send in one write. */
  nextPipeline(): readonly Words[] {
    return Array.from({ length: this.pick([1, 5, 30]) }, () => this.step()).flat();
  }

  get keys(): readonly string[] {
    return TYPES.flatMap((type) => Array.from({ length: KEYS_PER_TYPE }, (_, i) => `${this.tag}${type}${i}`));
  }

  /** Commands that read everything that the workload can have written. */
  finalReads(): readonly Words[] {
    const reads = this.keys.flatMap((key): Words[] => [
      ['PEXPIRETIME', key],
      ['GET', key],
      ['HGETALL', key],
      ['SMEMBERS', key],
      ['LRANGE', key, '0', '-1'],
      ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
      ['XRANGE', key, '-', '+'],
      ['XPENDING', key, 'g', '-', '+', '1000'],
      ['XPENDING', key, 'h', '-', '+', '1000'],
    ]);
    return [['KEYS', '*'], ...reads];
  }

  private step(): readonly Words[] {
    const kind = this.random.below(20);
    if (kind < 2) return this.transaction(() => this.command());
    if (kind < 4) return this.contendedTransaction();
    if (kind < 5) return this.watchedTransaction();
    return [kind < 7 ? this.script() : this.command()];
  }

  private transaction(command: () => Words): readonly Words[] {
    const queued = Array.from({ length: this.random.between(1, 5) }, command);
    return [['MULTI'], ...queued, [this.random.chance(1, 20) ? 'DISCARD' : 'EXEC']];
  }

  /** A transaction that watches the key of a command which comes between WATCH and MULTI. */
  private watchedTransaction(): readonly Words[] {
    const between = this.command(this.pick(['string', this.families.includes('stream') ? 'stream' : 'string']));
    return [
      ['WATCH', ...this.namedKeys],
      between,
      ...this.transaction(() => (this.random.chance(1, 4) ? this.script() : this.command())),
    ];
  }

  /** A transaction behind a queue of commands for the same few keys. */
  private contendedTransaction(): readonly Words[] {
    const command = (): Words => this.expand('SET|APPEND|GETSET <string> <value>');
    return [...Array.from({ length: 6 }, command), ...this.transaction(command)];
  }

  private script(): Words {
    const words = this.command();
    return ['EVAL', CALL_SCRIPT, String(this.namedKeys.length), ...this.namedKeys, ...words];
  }

  private command(family: Family = this.pick(this.families)): Words {
    return this.expand(this.pick(TEMPLATES[family]));
  }

  protected expand(template: string): Words {
    this.namedKeys = [];
    return template.split(' ').flatMap((token) => this.wordsOf(token));
  }

  private wordsOf(token: string): Words {
    if (token.startsWith('[')) {
      const optional = this.random.chance(1, 2) ? token.slice(1, -1).split(',') : [];
      return optional.flatMap((each) => this.wordsOf(each));
    }
    const choice = this.pick(token.split('|'));
    const [, name, repeats] = /^<(\w+)>(\+?)$/.exec(choice) ?? [];
    if (name === undefined) return [choice];
    return Array.from({ length: repeats === '' ? 1 : this.random.between(1, 6) }, () => this.draw(name));
  }

  protected draw(name: string): string {
    const { random } = this;
    switch (name) {
      case 'value':
        return this.pick(VALUES);
      case 'member':
        return `m${random.below(this.members)}${this.padding}`;
      case 'count':
        return String(random.between(1, 8));
      case 'index':
        return String(random.between(0, 16) - 8);
      case 'bit':
        return String(random.below(this.pick([40, 40, 20_000])));
      case 'degrees':
        return String(random.below(160_000) / 10_000 - 8);
      case 'time':
        return String(YEAR_2100_MS + random.below(1_000_000));
      case 'ttl':
        return String(random.between(1, MAX_TTL_MS));
      case 'newId':
        return `${++this.lastId}-1`;
      case 'id':
        return `${Math.max(1, this.lastId - random.below(12))}-1`;
      case 'group':
        return this.pick(['g', 'g', 'g', 'h']);
      case 'consumer':
        return this.pick(['ann', 'ben', 'cat']);
      default:
        return this.key(name);
    }
  }

  /** Usually a key that is meant for `type`, and sometimes one of any type. */
  private key(type: string): string {
    // Redis leaves the position of an arbitrary score undefined.
    const isAny = type === 'key' || (type !== 'places' && this.random.chance(1, 25));
    const key = `${this.tag}${isAny ? this.pick(TYPES) : type}${this.random.below(this.keysPerType)}`;
    this.namedKeys.push(key);
    return key;
  }

  private pick<Item>(items: readonly Item[]): Item {
    const item = items[this.random.below(items.length)];
    if (item === undefined) throw new Error('there is nothing to pick from');
    return item;
  }
}
