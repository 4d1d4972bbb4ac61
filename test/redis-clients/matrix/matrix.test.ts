/**
 * Runs every command that has keys, on every key state and in every execution context, against a real Redis and against
 * clusters of both modes. It compares the reply, the keyspace events and the resulting contents, and fails if
 * redis-server is not installed. MATRIX_ROWS=REGEXP selects rows.
 */
import { NEWER_SERVERS, needsServer, newerServerFor } from '../newer-servers.js';
import { beforeAll, describe, expect, test } from 'vitest';
import { redisVersion, startRedisServers } from '../../../src/bench/rivals/redis.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { SHAPES, startUnhurried } from '../redis-cluster.js';
import { type Case, MATRIX, type Row } from './cases.js';
import { KNOWN_DIFFERENCES, type KnownDifference } from './known-differences.js';
import { type Aspect, ASPECTS, type Observation, observe } from './observe.js';

function programFor(text: string): string | undefined {
  const newer = newerServerFor(text);
  return newer === undefined ? 'redis-server' : NEWER_SERVERS[newer];
}

const REQUESTED = MATRIX.filter(({ text }) => new RegExp(process.env.MATRIX_ROWS ?? '').test(text));
const SELECTED = REQUESTED.filter(({ text }) => programFor(text) !== undefined);
const SERVER_VERSION = redisVersion();

type Observations = ReadonlyMap<Row, readonly Observation[]>;

interface Difference extends Pick<Case, 'state' | 'context'> {
  readonly row: Row;
  readonly aspect: Aspect;
  readonly actual: string;
  readonly expected: string;
}

function differencesOf(ours: Observations, reference: Observations): readonly Difference[] {
  return SELECTED.flatMap((row) =>
    row.cases.flatMap(({ state, context }, i) => {
      const [actual, expected] = [ours.get(row)?.[i], reference.get(row)?.[i]];
      if (actual === undefined || expected === undefined) throw new Error(`${row.text} was not observed`);
      const haveSameEvents = actual.events === expected.events && actual.new === expected.new;
      return ASPECTS.filter((aspect) => actual[aspect] !== expected[aspect])
        .filter((aspect) => aspect !== 'position of new' || haveSameEvents)
        .map((aspect) => ({ row, state, context, aspect, actual: actual[aspect], expected: expected[aspect] }));
    }),
  );
}

function explains(known: KnownDifference, { row, state, context, aspect }: Difference): boolean {
  return (
    (known.commands?.includes(row.command.join(' ')) ?? true) &&
    known.aspects.includes(aspect) &&
    (known.states?.test(state) ?? true) &&
    (known.contexts?.includes(context) ?? true)
  );
}

function lineOf({ row, state, context, aspect, actual, expected }: Difference): string {
  return `${row.text} | ${state} | ${context} | ${aspect} | dcache: ${actual} | Redis: ${expected}`;
}

test('every command that has keys has a row', () => {
  const covered = new Set(MATRIX.map(({ command }) => command[0]?.toLowerCase()));
  const withKeys = [...COMMANDS.values()].filter(({ keys, findKeys }) => keys[0] > 0 || findKeys !== undefined);
  expect(withKeys.map(({ name }) => name).filter((name) => !covered.has(name))).toEqual([]);
});

test('every known difference names commands of the matrix', () => {
  const commands = new Set(MATRIX.map(({ command }) => command.join(' ')));
  expect(KNOWN_DIFFERENCES.flatMap((known) => known.commands ?? []).filter((each) => !commands.has(each))).toEqual([]);
});

describe('beside a real Redis', () => {
  const reference = new Map<Row, readonly Observation[]>();

  beforeAll(async () => {
    if (SERVER_VERSION === undefined) throw new Error('the matrix test needs redis-server 7.0 or later on the PATH');
    for (const program of new Set(SELECTED.map(({ text }) => programFor(text)))) {
      const redis = await startRedisServers(0, new AbortController().signal, undefined, [], program);
      const rows = SELECTED.filter(({ text }) => programFor(text) === program);
      const observed = await observe([`127.0.0.1:${redis.ports[0]}`], rows).finally(() => redis.stop());
      for (const [row, observations] of observed) reference.set(row, observations);
    }
  });

  for (const [server, program] of Object.entries(NEWER_SERVERS)) {
    test(`the rows that need ${server} are compared`, needsServer(program), () => {
      expect(REQUESTED.filter((row) => newerServerFor(row.text) === server && !reference.has(row))).toEqual([]);
    });
  }

  describe.each(SHAPES)('in %s', (_, shape) => {
    const applicable = KNOWN_DIFFERENCES.filter(
      ({ mode = shape.mode, server }) => mode === shape.mode && (server?.test(SERVER_VERSION ?? '') ?? true),
    );
    let differences: readonly Difference[];

    beforeAll(async () => {
      const cluster = await startUnhurried(shape);
      const addresses = cluster.founders.map((id) => cluster.planOf(id).redis);
      differences = differencesOf(await observe(addresses, SELECTED).finally(() => cluster.stop()), reference);
    });

    test('replies, events and contents are those of Redis, except for the known differences', () => {
      const unknown = differences.filter((difference) => !applicable.some((known) => explains(known, difference)));
      expect(unknown.map(lineOf)).toEqual([]);
    });

    test('every known difference still differs', () => {
      const selected = new Set(SELECTED.map(({ command }) => command.join(' ')));
      const claims = applicable.flatMap((known): readonly KnownDifference[] => {
        if (known.isIntermittent) return [];
        if (known.commands === undefined) return SELECTED.length === MATRIX.length ? [known] : [];
        return known.commands.filter((each) => selected.has(each)).map((each) => ({ ...known, commands: [each] }));
      });
      expect(claims.filter((claim) => !differences.some((difference) => explains(claim, difference)))).toEqual([]);
    });
  });
});
