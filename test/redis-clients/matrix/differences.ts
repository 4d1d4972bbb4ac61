/** Selects rows of the matrix, observes them on real Redis servers, and finds the differences to a cluster. */
import type { ClusterShape } from '../../support/process-cluster.js';
import { redisVersion, startRedisServers } from '../../../src/bench/rivals/redis.js';
import { startKvrocks } from '../kvrocks.js';
import { NEWER_SERVERS, newerServerFor } from '../newer-servers.js';
import { type Case, MATRIX, type Row } from './cases.js';
import { KNOWN_DIFFERENCES, type KnownDifference } from './known-differences.js';
import { type Aspect, ASPECTS, type Observation, observe, observeKvrocks } from './observe.js';

function programFor(text: string): string | undefined {
  const newer = newerServerFor(text);
  return newer === undefined ? 'redis-server' : NEWER_SERVERS[newer];
}

export const REQUESTED = MATRIX.filter(({ text }) => new RegExp(process.env.MATRIX_ROWS ?? '').test(text));
export const SELECTED = REQUESTED.filter(({ text }) => programFor(text) !== undefined);
const SERVER_VERSION = redisVersion();

export type Observations = ReadonlyMap<Row, readonly Observation[]>;

export interface Difference extends Pick<Case, 'state' | 'context'> {
  readonly row: Row;
  readonly aspect: Aspect;
  readonly actual: string;
  readonly expected: string;
}

/** Kvrocks has no keyspace events. */
function aspectsOf({ text }: Row): readonly Aspect[] {
  return newerServerFor(text) === 'kvrocks' ? ['reply', 'contents'] : ASPECTS;
}

export function differencesOf(ours: Observations, reference: Observations): readonly Difference[] {
  return [...reference.keys()].flatMap((row) =>
    row.cases.flatMap(({ state, context }, i) => {
      const [actual, expected] = [ours.get(row)?.[i], reference.get(row)?.[i]];
      if (actual === undefined || expected === undefined) throw new Error(`${row.text} was not observed`);
      const haveSameEvents = actual.events === expected.events && actual.new === expected.new;
      return aspectsOf(row)
        .filter((aspect) => actual[aspect] !== expected[aspect])
        .filter((aspect) => aspect !== 'position of new' || haveSameEvents)
        .map((aspect) => ({ row, state, context, aspect, actual: actual[aspect], expected: expected[aspect] }));
    }),
  );
}

export function explains(known: KnownDifference, { row, state, context, aspect }: Difference): boolean {
  return (
    (known.commands?.includes(row.command.join(' ')) ?? true) &&
    known.aspects.includes(aspect) &&
    (known.states?.test(state) ?? true) &&
    (known.contexts?.includes(context) ?? true)
  );
}

export function lineOf({ row, state, context, aspect, actual, expected }: Difference): string {
  return `${row.text} | ${state} | ${context} | ${aspect} | dcache: ${actual} | Redis: ${expected}`;
}

export async function observeReference(selected: readonly Row[]): Promise<Observations> {
  const reference = new Map<Row, readonly Observation[]>();
  if (SERVER_VERSION === undefined) throw new Error('the matrix test needs redis-server 7.0 or later on the PATH');
  for (const program of new Set(selected.map(({ text }) => programFor(text)))) {
    const isKvrocks = program === NEWER_SERVERS.kvrocks;
    const redis = isKvrocks
      ? await startKvrocks()
      : await startRedisServers(0, new AbortController().signal, undefined, [], program);
    const rows = selected.filter(({ text }) => programFor(text) === program);
    const address = `127.0.0.1:${redis.ports[0]}`;
    const observing = isKvrocks ? observeKvrocks(address, rows) : observe([address], rows);
    const observed = await observing.finally(() => redis.stop());
    for (const [row, observations] of observed) reference.set(row, observations);
  }
  return reference;
}

export function knownDifferencesIn(shape: ClusterShape): readonly KnownDifference[] {
  return KNOWN_DIFFERENCES.filter(
    ({ mode = shape.mode, server }) => mode === shape.mode && (server?.test(SERVER_VERSION ?? '') ?? true),
  );
}
