/** Parses a `bench run` or `bench compare` report from JSON text and validates every field. */
import * as z from 'zod';
import { DcacheError } from '../../base/errors.js';
import { SYSTEMS } from '../compare/systems.js';
import { DISTRIBUTIONS } from '../workload/key-chooser.js';
import { COMPARE_SCHEMA, COMPARE_SCHEMA_VERSION, type CompareReport } from './compare-report.js';
import { RUN_SCHEMA, RUN_SCHEMA_VERSION, type RunReport } from './run-report.js';

export type BenchReport = RunReport | CompareReport;

/** The maximum length of a name or message. Longer ones would make the page unreadable. */
const MAX_TEXT_LENGTH = 2_000;
/** The maximum number of windows, samples or points: enough for one per second for a day. */
const MAX_LIST_LENGTH = 100_000;

// The message of each schema completes the sentence "PATH is not ...".
const signed = z.number('a number');
const figure = z.number('a number, 0 or more').nonnegative();
const flag = z.boolean('true or false');
const text = z.string(`text of at most ${MAX_TEXT_LENGTH} characters`).max(MAX_TEXT_LENGTH);
const object = <Shape extends z.ZodRawShape>(shape: Shape): z.ZodObject<Shape> => z.object(shape, 'an object');
const list = <Item extends z.ZodType>(item: Item): z.ZodArray<Item> =>
  z.array(item, `a list of at most ${MAX_LIST_LENGTH}`).max(MAX_LIST_LENGTH);
const word = <const Word extends string>(words: readonly Word[]): z.ZodType<Word> =>
  z.enum(words, `one of ${words.join(', ')}`);
const numbers = z.record(text, signed, 'an object');

const ORIGIN = {
  startedAt: text,
  command: text,
  dcacheVersion: text,
  machine: object({
    cpus: figure,
    cpuModel: text,
    memoryBytes: figure,
    platform: text,
    node: text,
    loadAverage: figure,
    sharedWithNodes: flag,
  }),
  workload: object({
    name: text,
    mix: numbers,
    distribution: word(DISTRIBUTIONS),
    keys: figure,
    keyBytes: figure,
    valueBytes: figure,
    seed: signed,
  }),
};

const OPERATION_FIGURES = object({
  answered: figure,
  perSecond: figure,
  missing: figure,
  failed: numbers,
  latency: object({
    count: figure,
    meanMs: figure,
    p50Ms: figure,
    p90Ms: figure,
    p99Ms: figure,
    p999Ms: figure,
    maxMs: figure,
    curve: list(z.tuple([figure, figure], 'two numbers, 0 or more')),
  }),
});

const NODE_SAMPLE = object({
  atMs: signed,
  up: flag,
  cpus: figure.nullable(),
  residentBytes: figure.nullable(),
  storeBytes: figure.nullable(),
  storeBytesFor: numbers.nullable(),
  sentPerSecond: figure.nullable(),
  receivedPerSecond: figure.nullable(),
  sentToNodesPerSecond: figure.nullable(),
});

const MEMORY = object({
  entries: figure,
  payloadBytes: figure,
  floorBytes: figure,
  replicationBytes: figure,
  storeBytes: signed,
  storeBytesFor: numbers,
  residentBytes: figure.nullable(),
});

const RUN: z.ZodType<RunReport> = object({
  schema: z.literal(RUN_SCHEMA),
  version: z.literal(RUN_SCHEMA_VERSION),
  ...ORIGIN,
  target: object({
    kind: word(['spawned', 'running']),
    mode: word(['ecc', 'raft']),
    nodes: figure,
    k: figure.exactOptional(),
    m: figure.exactOptional(),
    tolerates: figure,
    proxied: flag,
  }),
  load: z.discriminatedUnion(
    'type',
    [object({ type: z.literal('closed'), clients: figure }), object({ type: z.literal('open'), perSecond: figure })],
    'one of closed, open',
  ),
  warmUpMs: figure,
  durationMs: figure,
  windowMs: figure,
  total: OPERATION_FIGURES,
  byOperation: z.record(text, OPERATION_FIGURES, 'an object'),
  longestStallMs: figure,
  longestStallAtMs: figure,
  timeline: list(
    object({ atMs: figure, answered: figure, failed: figure, p50Ms: figure, p99Ms: figure, maxMs: figure }),
  ),
  nodes: list(object({ nodeId: text, samples: list(NODE_SAMPLE) })),
  driver: object({ samples: list(object({ atMs: signed, cpus: figure, residentBytes: figure })) }),
  faults: list(
    object({
      type: word(['kill', 'restart', 'pause', 'resume', 'cut', 'mend']),
      nodes: list(text),
      plannedAtMs: figure,
      atMs: figure,
    }),
  ),
  recoveries: list(object({ nodeId: text, restartedAtMs: figure, wholeAtMs: figure.nullable() })),
  memory: MEMORY,
  memoryAfter: MEMORY,
});

const COMPARED_SYSTEM = object({
  system: word(SYSTEMS),
  name: text,
  version: text,
  tolerates: figure,
  processes: figure,
  rounds: list(object({ perSecond: figure, p50Ms: figure, p99Ms: figure, cpuMicrosPerOperation: figure })),
  bytesPerEntry: figure,
  residentGrowthPerEntry: signed,
  memoryAfter: object({ heldBytes: figure, residentBytes: figure.nullable() }).exactOptional(),
});

const COMPARE: z.ZodType<CompareReport> = object({
  schema: z.literal(COMPARE_SCHEMA),
  version: z.literal(COMPARE_SCHEMA_VERSION),
  ...ORIGIN,
  clients: figure,
  roundMs: figure,
  warmUpMs: figure,
  rule: text,
  systems: list(COMPARED_SYSTEM),
});

/**
 * Parses a report. Throws INVALID_ARGUMENT, naming the file, if the text is not JSON, is not a report, has another
 * version or has an invalid field.
 */
export function readReport(file: string, json: string): BenchReport {
  let value: unknown;
  try {
    value = JSON.parse(json);
  } catch (error) {
    throw new DcacheError('INVALID_ARGUMENT', `${file} is not JSON; pass files written by --output`, { cause: error });
  }
  const { schema } = parse(file, object({ schema: text.optional() }), value);
  if (schema !== RUN_SCHEMA && schema !== COMPARE_SCHEMA)
    throw new DcacheError(
      'INVALID_ARGUMENT',
      `${file} is JSON, but not a report; pass files written by --output of bench run or bench compare`,
    );
  const known = schema === RUN_SCHEMA ? RUN_SCHEMA_VERSION : COMPARE_SCHEMA_VERSION;
  const { version } = parse(file, object({ version: figure }), value);
  if (version !== known)
    throw new DcacheError(
      'INVALID_ARGUMENT',
      `${file} has format version ${version}, and this dcache reads version ${known}; use the dcache that wrote it`,
    );
  return schema === RUN_SCHEMA ? parse(file, RUN, value) : parse(file, COMPARE, value);
}

function parse<T>(file: string, schema: z.ZodType<T>, value: unknown): T {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const { path = [], message = 'valid' } = result.error.issues[0] ?? {};
  const where = path.map((part) =>
    typeof part === 'number' ? `[${part}]` : `.${String(part).slice(0, MAX_TEXT_LENGTH)}`,
  );
  throw new DcacheError('INVALID_ARGUMENT', `${file}${where.join('')} is not ${message}`);
}
