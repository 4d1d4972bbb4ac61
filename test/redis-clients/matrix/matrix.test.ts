/**
 * Runs every command that has keys, on every key state and in every execution context, against a real Redis and against
 * clusters of both modes. It compares the reply, the keyspace events and the resulting contents, and fails if
 * redis-server is not installed. MATRIX_ROWS=REGEXP selects rows.
 */
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { needsServer, NEWER_SERVERS, newerServerFor } from '../newer-servers.js';
import { SHAPES } from '../redis-cluster.js';
import { MATRIX } from './cases.js';
import {
  type Difference,
  differencesOf,
  explains,
  knownDifferencesIn,
  lineOf,
  type Observations,
  observeReference,
  REQUESTED,
  SELECTED,
} from './differences.js';
import { KNOWN_DIFFERENCES, type KnownDifference } from './known-differences.js';
import { observe } from './observe.js';
import { beforeAll, describe, expect, test } from 'vitest';

test('every command that has keys has a row', () => {
  const covered = new Set(MATRIX.map(({ command }) => command[0]?.toLowerCase()));
  const withKeys = [...COMMANDS.values()].filter(({ keys, findKeys }) => keys[0] > 0 || findKeys !== undefined);
  expect(withKeys.map(({ name }) => name).filter((name) => !covered.has(name))).toEqual([]);
});

test('every known difference names commands of the matrix', () => {
  const commands = new Set(MATRIX.map(({ command }) => command.join(' ')));
  expect(KNOWN_DIFFERENCES.flatMap((known) => known.commands ?? []).filter((each) => !commands.has(each))).toEqual([]);
});

describe('compared with a real Redis', () => {
  let reference: Observations;

  beforeAll(async () => {
    reference = await observeReference(SELECTED);
  });

  for (const [server, program] of Object.entries(NEWER_SERVERS)) {
    test(`the rows that need ${server} are compared`, needsServer(program), () => {
      expect(REQUESTED.filter((row) => newerServerFor(row.text) === server && !reference.has(row))).toEqual([]);
    });
  }

  describe.each(SHAPES)('in %s', (_, shape) => {
    const applicable = knownDifferencesIn(shape);
    let observed: Observations;
    let differences: readonly Difference[];

    beforeAll(async () => {
      const cluster = await ProcessCluster.start(shape);
      const addresses = cluster.founders.map((id) => cluster.planOf(id).redis);
      observed = await observe(addresses, SELECTED).finally(() => cluster.stop());
      differences = differencesOf(observed, reference);
    });

    test('replies, events and contents are those of Redis, except for the known differences', () => {
      const unknown = differences.filter((difference) => !applicable.some((known) => explains(known, difference)));
      expect(unknown.map(lineOf)).toEqual([]);
    });

    test('a JSON command emits its event if it changes the document', needsServer(NEWER_SERVERS.kvrocks), () => {
      for (const row of SELECTED.filter(({ text }) => newerServerFor(text) === 'kvrocks')) {
        const event = `${row.command[0]?.toLowerCase().replace('forget', 'del')} K`;
        for (const [i, { state, context, setup }] of row.cases.entries()) {
          // In a pipeline the preparation has events too.
          if (context === 'pipelined') continue;
          const { contents, events } = observed.get(row)?.[i] ?? expect.fail('it was observed');
          const before = state.startsWith('json') ? setup[0]?.at(-1) : undefined;
          const after = /^\+ReJSON-RL \S+ \$(.*?)(?:, |$)/.exec(contents)?.[1];
          const emitted = events.split(', ').filter((each) => each.endsWith(' K'));
          expect(emitted, `${row.text} | ${state} | ${context}`).toEqual(before === after ? [] : [event]);
        }
      }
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
