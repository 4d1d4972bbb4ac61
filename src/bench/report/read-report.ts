/** Parses a `bench run` or `bench compare` report from JSON text and validates every field. */
import { DcacheError } from '../../base/errors.js';
import { SYSTEMS } from '../compare/systems.js';
import { DISTRIBUTIONS } from '../workload/key-chooser.js';
import {
  COMPARE_SCHEMA,
  COMPARE_SCHEMA_VERSION,
  type ComparedMemory,
  type ComparedSystem,
  type CompareReport,
} from './compare-report.js';
import {
  type LoadDescription,
  type Machine,
  type MemoryFigures,
  type NodeSample,
  type OperationFigures,
  RUN_SCHEMA,
  RUN_SCHEMA_VERSION,
  type RunReport,
  type TargetDescription,
  type WorkloadDescription,
} from './run-report.js';

export type BenchReport = RunReport | CompareReport;

/**
 * Parses a report. Throws INVALID_ARGUMENT, naming the file, if the text is not JSON, is not a report, has another
 * version or has an invalid field.
 */
export function readReport(file: string, text: string): BenchReport {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new DcacheError('INVALID_ARGUMENT', `${file} is not JSON; pass files written by --output`, {
      cause: error,
    });
  }
  const fields = JsonFields.of(value, file);
  const schema = fields.has('schema') ? fields.text('schema') : undefined;
  switch (schema) {
    case RUN_SCHEMA:
      checkVersion(file, fields, RUN_SCHEMA_VERSION);
      return readRun(fields);
    case COMPARE_SCHEMA:
      checkVersion(file, fields, COMPARE_SCHEMA_VERSION);
      return readCompare(fields);
    default:
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `${file} is JSON, but not a report; pass files written by --output of bench run or bench compare`,
      );
  }
}

function checkVersion(file: string, fields: JsonFields, known: number): void {
  const version = fields.number('version');
  if (version !== known)
    throw new DcacheError(
      'INVALID_ARGUMENT',
      `${file} has format version ${version}, and this dcache reads version ${known}; use the dcache that wrote it`,
    );
}

function readRun(fields: JsonFields): RunReport {
  return {
    schema: RUN_SCHEMA,
    version: RUN_SCHEMA_VERSION,
    ...readOrigin(fields),
    target: readTarget(fields.object('target')),
    load: readLoad(fields.object('load')),
    warmUpMs: fields.number('warmUpMs'),
    durationMs: fields.number('durationMs'),
    windowMs: fields.number('windowMs'),
    total: readFigures(fields.object('total')),
    byOperation: fields.record('byOperation', (all, type) => readFigures(all.object(type))),
    longestStallMs: fields.number('longestStallMs'),
    longestStallAtMs: fields.number('longestStallAtMs'),
    timeline: fields.list('timeline', (each) => ({
      atMs: each.number('atMs'),
      answered: each.number('answered'),
      failed: each.number('failed'),
      p50Ms: each.number('p50Ms'),
      p99Ms: each.number('p99Ms'),
      maxMs: each.number('maxMs'),
    })),
    nodes: fields.list('nodes', (node) => ({
      nodeId: node.text('nodeId'),
      samples: node.list('samples', readNodeSample),
    })),
    driver: {
      samples: fields.object('driver').list('samples', (each) => ({
        atMs: each.signedNumber('atMs'),
        cpus: each.number('cpus'),
        residentBytes: each.number('residentBytes'),
      })),
    },
    faults: fields.list('faults', (fault) => ({
      type: fault.word('type', ['kill', 'restart', 'pause', 'resume', 'cut', 'mend']),
      nodes: fault.texts('nodes'),
      plannedAtMs: fault.number('plannedAtMs'),
      atMs: fault.number('atMs'),
    })),
    recoveries: fields.list('recoveries', (each) => ({
      nodeId: each.text('nodeId'),
      restartedAtMs: each.number('restartedAtMs'),
      wholeAtMs: each.numberOrNull('wholeAtMs'),
    })),
    memory: readMemory(fields.object('memory')),
    memoryAfter: readMemory(fields.object('memoryAfter')),
  };
}

function readCompare(fields: JsonFields): CompareReport {
  return {
    schema: COMPARE_SCHEMA,
    version: COMPARE_SCHEMA_VERSION,
    ...readOrigin(fields),
    clients: fields.number('clients'),
    roundMs: fields.number('roundMs'),
    warmUpMs: fields.number('warmUpMs'),
    rule: fields.text('rule'),
    systems: fields.list('systems', readSystem),
  };
}

type Origin = Pick<RunReport, 'startedAt' | 'command' | 'dcacheVersion' | 'machine' | 'workload'>;

function readOrigin(fields: JsonFields): Origin {
  return {
    startedAt: fields.text('startedAt'),
    command: fields.text('command'),
    dcacheVersion: fields.text('dcacheVersion'),
    machine: readMachine(fields.object('machine')),
    workload: readWorkload(fields.object('workload')),
  };
}

function readMachine(fields: JsonFields): Machine {
  return {
    cpus: fields.number('cpus'),
    cpuModel: fields.text('cpuModel'),
    memoryBytes: fields.number('memoryBytes'),
    platform: fields.text('platform'),
    node: fields.text('node'),
    loadAverage: fields.number('loadAverage'),
    sharedWithNodes: fields.boolean('sharedWithNodes'),
  };
}

function readWorkload(fields: JsonFields): WorkloadDescription {
  return {
    name: fields.text('name'),
    mix: fields.numbers('mix'),
    distribution: fields.word('distribution', DISTRIBUTIONS),
    keys: fields.number('keys'),
    keyBytes: fields.number('keyBytes'),
    valueBytes: fields.number('valueBytes'),
    seed: fields.signedNumber('seed'),
  };
}

function readTarget(fields: JsonFields): TargetDescription {
  return {
    kind: fields.word('kind', ['spawned', 'running']),
    mode: fields.word('mode', ['ecc', 'raft']),
    nodes: fields.number('nodes'),
    ...(fields.has('k') ? { k: fields.number('k') } : {}),
    ...(fields.has('m') ? { m: fields.number('m') } : {}),
    tolerates: fields.number('tolerates'),
    proxied: fields.boolean('proxied'),
  };
}

function readLoad(fields: JsonFields): LoadDescription {
  return fields.word('type', ['closed', 'open']) === 'closed'
    ? { type: 'closed', clients: fields.number('clients') }
    : { type: 'open', perSecond: fields.number('perSecond') };
}

function readFigures(fields: JsonFields): OperationFigures {
  const latency = fields.object('latency');
  return {
    answered: fields.number('answered'),
    perSecond: fields.number('perSecond'),
    missing: fields.number('missing'),
    failed: fields.numbers('failed'),
    latency: {
      count: latency.number('count'),
      meanMs: latency.number('meanMs'),
      p50Ms: latency.number('p50Ms'),
      p90Ms: latency.number('p90Ms'),
      p99Ms: latency.number('p99Ms'),
      p999Ms: latency.number('p999Ms'),
      maxMs: latency.number('maxMs'),
      curve: latency.pairs('curve'),
    },
  };
}

function readNodeSample(fields: JsonFields): NodeSample {
  return {
    atMs: fields.signedNumber('atMs'),
    up: fields.boolean('up'),
    cpus: fields.numberOrNull('cpus'),
    residentBytes: fields.numberOrNull('residentBytes'),
    storeBytes: fields.numberOrNull('storeBytes'),
    storeBytesFor: fields.isNull('storeBytesFor') ? null : fields.numbers('storeBytesFor'),
    sentPerSecond: fields.numberOrNull('sentPerSecond'),
    receivedPerSecond: fields.numberOrNull('receivedPerSecond'),
    sentToNodesPerSecond: fields.numberOrNull('sentToNodesPerSecond'),
  };
}

function readMemory(fields: JsonFields): MemoryFigures {
  return {
    entries: fields.number('entries'),
    payloadBytes: fields.number('payloadBytes'),
    floorBytes: fields.number('floorBytes'),
    replicationBytes: fields.number('replicationBytes'),
    storeBytes: fields.signedNumber('storeBytes'),
    storeBytesFor: fields.numbers('storeBytesFor'),
    residentBytes: fields.numberOrNull('residentBytes'),
  };
}

function readSystem(fields: JsonFields): ComparedSystem {
  return {
    system: fields.word('system', SYSTEMS),
    name: fields.text('name'),
    version: fields.text('version'),
    tolerates: fields.number('tolerates'),
    processes: fields.number('processes'),
    rounds: fields.list('rounds', (round) => ({
      perSecond: round.number('perSecond'),
      p50Ms: round.number('p50Ms'),
      p99Ms: round.number('p99Ms'),
      cpuMicrosPerOperation: round.number('cpuMicrosPerOperation'),
    })),
    bytesPerEntry: fields.number('bytesPerEntry'),
    residentGrowthPerEntry: fields.signedNumber('residentGrowthPerEntry'),
    ...(fields.has('memoryAfter') ? { memoryAfter: readComparedMemory(fields.object('memoryAfter')) } : {}),
  };
}

function readComparedMemory(fields: JsonFields): ComparedMemory {
  return { heldBytes: fields.number('heldBytes'), residentBytes: fields.numberOrNull('residentBytes') };
}

/** The maximum length of a name or message. Longer ones would make the page unreadable. */
const MAX_TEXT_LENGTH = 2_000;
/** The maximum number of windows, samples or points: enough for one per second for a day. */
const MAX_LIST_LENGTH = 100_000;

/**
 * Reads the fields of an object in untrusted JSON. Each field must be present and of the expected type, or the error
 * names it. Results contain only what was requested.
 *
 * `path` identifies the object in error messages.
 */
class JsonFields {
  private readonly fields: ReadonlyMap<string, unknown>;
  private readonly path: string;

  private constructor(fields: ReadonlyMap<string, unknown>, path: string) {
    this.fields = fields;
    this.path = path;
  }

  /** Throws INVALID_ARGUMENT if `value` is not an object. */
  static of(value: unknown, path: string): JsonFields {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) throw wrong(path, 'an object');
    return new JsonFields(new Map(Object.entries(value)), path);
  }

  get names(): string[] {
    return [...this.fields.keys()];
  }

  has(name: string): boolean {
    return this.fields.has(name);
  }

  isNull(name: string): boolean {
    return this.fields.get(name) === null;
  }

  /** Reads a finite, non-negative number, as all figures of a report are. */
  number(name: string): number {
    const value = this.fields.get(name);
    if (typeof value !== 'number' || !Number.isFinite(value) || value < 0)
      throw wrong(this.pathOf(name), 'a number, 0 or more');
    return value;
  }

  numberOrNull(name: string): number | null {
    return this.isNull(name) ? null : this.number(name);
  }

  /** Reads a number that may be negative. */
  signedNumber(name: string): number {
    const value = this.fields.get(name);
    if (typeof value !== 'number' || !Number.isFinite(value)) throw wrong(this.pathOf(name), 'a number');
    return value;
  }

  boolean(name: string): boolean {
    const value = this.fields.get(name);
    if (typeof value !== 'boolean') throw wrong(this.pathOf(name), 'true or false');
    return value;
  }

  text(name: string): string {
    return textOf(this.fields.get(name), this.pathOf(name));
  }

  texts(name: string): string[] {
    return this.items(name).map((item, i) => textOf(item, `${this.pathOf(name)}[${i}]`));
  }

  /** Reads a string that must be one of `words`. */
  word<const T extends string>(name: string, words: readonly T[]): T {
    const value = this.fields.get(name);
    const known = words.find((word) => word === value);
    if (known === undefined) throw wrong(this.pathOf(name), `one of ${words.join(', ')}`);
    return known;
  }

  object(name: string): JsonFields {
    return JsonFields.of(this.fields.get(name), this.pathOf(name));
  }

  list<T>(name: string, read: (item: JsonFields) => T): T[] {
    return this.items(name).map((item, i) => read(JsonFields.of(item, `${this.pathOf(name)}[${i}]`)));
  }

  pairs(name: string): [number, number][] {
    return this.items(name).map((item, i) => {
      const [first, second] = Array.isArray(item) ? item.map(Number) : [];
      if (first === undefined || second === undefined || !(first >= 0 && second >= 0 && first + second < Infinity))
        throw wrong(`${this.pathOf(name)}[${i}]`, 'two numbers, 0 or more');
      return [first, second];
    });
  }

  /** Reads an object whose values are numbers. */
  numbers(name: string): Record<string, number> {
    return this.record(name, (fields, key) => fields.signedNumber(key));
  }

  /** Reads an object whose values are parsed by `read`. All keys become own properties, including `__proto__`. */
  record<T>(name: string, read: (fields: JsonFields, key: string) => T): Record<string, T> {
    const fields = this.object(name);
    return Object.fromEntries(fields.names.map((key) => [textOf(key, fields.path), read(fields, key)] as [string, T]));
  }

  private items(name: string): readonly unknown[] {
    const value = this.fields.get(name);
    if (!Array.isArray(value) || value.length > MAX_LIST_LENGTH)
      throw wrong(this.pathOf(name), `a list of at most ${MAX_LIST_LENGTH}`);
    return value;
  }

  private pathOf(name: string): string {
    return `${this.path}.${name}`;
  }
}

function textOf(value: unknown, path: string): string {
  if (typeof value !== 'string' || value.length > MAX_TEXT_LENGTH)
    throw wrong(path, `text of at most ${MAX_TEXT_LENGTH} characters`);
  return value;
}

function wrong(path: string, wanted: string): DcacheError {
  return new DcacheError('INVALID_ARGUMENT', `${path} is not ${wanted}`);
}
