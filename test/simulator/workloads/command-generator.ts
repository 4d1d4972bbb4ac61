/**
 * Generates the commands of two workloads from the templates of the differential test. It adds large values,
 * range writes and JSON documents, so that keys pass through every stored form.
 */
import type { Prng } from '../../../src/base/prng.js';
import { type Family, TEMPLATES } from '../../redis-clients/differential/templates.js';
import { CALL_SCRIPT, type Words, Workload } from '../../redis-clients/differential/workload.js';
import { textOf } from './values.js';

const STORED_FORMS = `SET|GETSET <string> <blob>
  APPEND <string> <piece>
  APPEND <string> <piece>
  SETRANGE <string> <offset> <piece>|<blob>
  GETRANGE <string> <offset> <offset>|-1
  SETBIT <string> <offset> 1
  GET|STRLEN|BITCOUNT <string>
  GETEX <string> PXAT <time>
  GETEX <string> PERSIST
  INCRBYFLOAT <string> 1.5
  HINCRBYFLOAT <hash> <member> 1.5
  HSET <hash> <member> <blob>
  RPUSH <list> <piece>|<blob>`.split(/\n\s*/);
const DOCUMENTS = `JSON.SET <json> $ <document> [NX]
  JSON.SET <json> $ <document> NX
  JSON.SET <json> <row> {"n":1,"s":""}
  JSON.NUMINCRBY <json> <row>.n 99
  JSON.STRAPPEND <json> <row>.s "appended"
  JSON.ARRINSERT <json> $.rows <count> {"n":0,"s":"new"}
  JSON.DEL <json> <row>|$.rows[*].n
  JSON.GET <json> $|<row>
  JSON.ARRLEN <json> $.rows
  RENAME|COPY <json>|<string> <json>`.split(/\n\s*/);

const FAMILIES: readonly Family[] = [
  'string',
  'bitmap',
  'hyperloglog',
  'geo',
  'hash',
  'set',
  'list',
  'zset',
  'stream',
  'valkey',
  'redis8',
];
const CHOICES = [...FAMILIES.map((family) => TEMPLATES[family]), STORED_FORMS, STORED_FORMS, STORED_FORMS, DOCUMENTS];

/** Commands that take effect together, with the words that are sent for them. */
export interface Unit {
  readonly commands: readonly Words[];
  readonly sent: readonly Words[];
  /** The keys of its last command. */
  readonly keys: readonly string[];
}

export class CommandGenerator extends Workload {
  /** All keys that have been named. */
  readonly usedKeys = new Set<string>();
  /** Whether absolute expiry times may be used, and whether any has been. */
  mayUseTimes = true;
  hasUsedTimes = false;
  protected templates: readonly (readonly string[])[];
  private readonly drawLength: () => number;

  constructor(prng: Prng, prefix: string, drawLength: () => number) {
    super(prng.uint32(), [], prefix);
    this.templates = [TEMPLATES.key, prng.pick(CHOICES), prng.pick(CHOICES), prng.pick(CHOICES)];
    this.drawLength = drawLength;
  }

  /** Whether it uses documents or the TTLs of fields, which the Map store lacks. */
  get needsSegments(): boolean {
    return this.templates.includes(DOCUMENTS) || this.templates.includes(TEMPLATES.valkey);
  }

  nextUnit(): Unit {
    const kind = this.random.below(10);
    const command = this.nextCommand();
    const keys = [...this.namedKeys];
    if (kind < 6) return { commands: [command], sent: [command], keys };
    if (kind < 8)
      return { commands: [command], sent: [['EVAL', CALL_SCRIPT, `${keys.length}`, ...keys, ...command]], keys };
    const commands = [command, ...Array.from({ length: this.random.below(4) }, () => this.nextCommand())];
    return { commands, sent: [['MULTI'], ...commands, ['EXEC']], keys: [...this.namedKeys] };
  }

  protected nextTemplate(): string {
    return this.random.pick(this.random.pick(this.templates));
  }

  protected nextCommand(template = this.nextTemplate()): Words {
    const hasTime = template.includes('<time>');
    if (hasTime && !this.mayUseTimes) return this.nextCommand();
    this.hasUsedTimes ||= hasTime;
    const words = this.expand(
      template.replaceAll(/<row>(\S*)/g, (_, rest) => `$.rows[${this.random.below(12)}]${String(rest)}`),
    );
    for (const key of this.namedKeys) this.usedKeys.add(key);
    return words;
  }

  protected override draw(name: string): string {
    const { random } = this;
    if (name === 'blob') return textOf(`${random.uint32()}`, this.drawLength());
    if (name === 'piece') return textOf(`${random.below(10)}`, random.pick([3, 30, 300]));
    if (name === 'offset') return String(random.below(1 + this.drawLength()));
    if (name !== 'document') return super.draw(name);
    // Splices need a document above 64 KiB.
    const rowBytes = random.chance(1, 6) ? 6_000 : this.drawLength() / 12;
    const rows = Array.from({ length: 12 }, (_, n) => ({ n, s: textOf(`${random.uint32()}`, rowBytes) }));
    return JSON.stringify({ rows });
  }
}

/** Generates commands of one family for one or two keys of each type, so that they conflict. */
export class RaceGenerator extends CommandGenerator {
  constructor(prng: Prng, prefix: string, drawLength: () => number) {
    super(prng, prefix, drawLength);
    // Most writes that take several steps are those of large strings.
    const family = prng.chance(1, 3) ? STORED_FORMS : prng.pick(CHOICES);
    this.templates = [TEMPLATES.key, ...Array.from({ length: 7 }, () => family)];
    this.keysPerType = prng.pick([1, 1, 2]);
    this.mayUseTimes = false;
  }

  /** Returns the commands that create the state which the others meet. */
  nextSetup(): readonly Words[] {
    const rest = Array.from({ length: this.random.below(6) }, () => this.nextCommand());
    return [this.nextCommand('SET <string> <blob>'), ...rest];
  }

  /** Half of the commands have one template, because an update is most easily lost to its like. */
  nextRivals(count: number): readonly Unit[] {
    const template = this.nextTemplate();
    return Array.from({ length: count }, () => {
      if (this.random.chance(1, 2)) return this.nextUnit();
      const command = this.nextCommand(template);
      return { commands: [command], sent: [command], keys: [...this.namedKeys] };
    });
  }
}
