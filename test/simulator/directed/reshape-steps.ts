/** Provides the clusters and steps that the scenarios of a reshape share (docs/internals/reshaping.md). */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { slotOf } from '../../../src/base/slots.js';
import type { Code } from '../../../src/core/cluster/code-layout.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import type { EccSimPlane } from '../ecc/ecc-plane.js';
import { mapCommandOf } from '../ecc/invariants/map-checker.js';
import type { EccParameters } from '../scenario/ecc-parameters.js';
import type { Parameters } from '../scenario/parameters.js';
import { faultFreeEcc, withJournals } from './calm-parameters.js';
import { type Director, setOf } from './director.js';

export const NARROW: Code = { k: 2, m: 1 };
export const WIDE: Code = { k: 3, m: 2 };

/** Five groups of RS(2,1). If they become three, the first migration empties group 0 and divides partition 1.1. */
export function narrowCluster(changes: Partial<EccParameters> = {}): Parameters {
  const parameters = faultFreeEcc({ code: NARROW, ...changes });
  // A node that restarts then applies the old maps one by one.
  return { ...parameters, flow: { ...parameters.flow, maxCommittedBytesPerReady: 1 } };
}

export function narrowWithJournals(persist: 'always' | 'everysec'): Parameters {
  return narrowCluster({ journals: withJournals(persist).ecc?.journals });
}

function tagIn(first: number, last: number): string {
  for (let tag = 0; ; tag++) {
    const slot = slotOf(fromLatin1(`${tag}`));
    if (slot >= first && slot <= last) return `{${tag}}`;
  }
}

/** A hash tag in the first partition, one on each side of the division of partition 1.1, and one in the last partition. */
export const [FIRST, MOVES, STAYS, LAST] = [
  tagIn(0, 1_600),
  tagIn(5_000, 5_400),
  tagIn(5_500, 6_500),
  tagIn(15_000, 16_383),
];
/** Its primary is the fourth node. */
export const MIDDLE = tagIn(10_000, 11_000);
export const TAGS = [FIRST, MOVES, STAYS, LAST];

export const count = (sim: Director, point: string): number =>
  sim.ecc.counts()[point] ?? sim.world.reach.counts()[point] ?? 0;

export function begin(sim: Director, code = WIDE, groups = 3): Promise<void> {
  return sim.ecc.reshapes.begin(code, groups);
}

export function untilReshaped(sim: Director): Promise<void> {
  return sim.when('the reshape ends', () => sim.ecc.map.reshape === undefined);
}

export async function reshape(sim: Director, code = WIDE, groups = 3): Promise<void> {
  await begin(sim, code, groups);
  await untilReshaped(sim);
  expectShape(sim, code, groups);
}

export function expectShape(sim: Director, code: Code, groups: number): void {
  const { map } = sim.ecc;
  sim.expect('the cluster has the shape', [{ k: map.k, m: map.m }, map.groups.length], [code, groups]);
}

export function phaseOf(sim: Director): string | undefined {
  return sim.ecc.map.reshape?.migration?.phase;
}

/** Returns the number of switches in the first reshape that are committed, or that a node has applied. */
export function switchesOf({ map }: Pick<Director['ecc'], 'map'>): number {
  return (map.history?.version ?? 1) - 1;
}

/** Returns whether the primary of `MOVES` is at that stage of a fence. */
export function isAtStage(sim: Director, stage: EccSimPlane['migrationStages'][number]): boolean {
  return sim.plane(sim.primary(MOVES)).migrationStages.includes(stage);
}

export function isSwitchProposed({ leader, ecc }: Director): boolean {
  return leader.disk.entriesAbove(ecc.mapIndex).some((entry) => mapCommandOf(entry)?.type === 'switch-slots');
}

/** Waits until all nodes have applied the first switch. */
export function untilSwitched(sim: Director): Promise<void> {
  return sim.when('slots are switched', () => sim.ecc.incarnations.every((proc) => switchesOf(proc) > 0));
}

export async function answerTo<Type extends KvRequest['type'] & KvReply['type']>(
  sim: Director,
  request: KvRequest & { readonly type: Type },
  node = sim.primary(LAST),
): Promise<Extract<KvReply, { readonly type: Type }> | undefined> {
  const reply = await sim.ask(node, request);
  const isAnswer = (each: KvReply): each is Extract<KvReply, { readonly type: Type }> => each.type === request.type;
  if (!(reply instanceof DcacheError) && isAnswer(reply)) return reply;
  sim.expect(`a ${request.type} is answered`, reply instanceof DcacheError ? reply.message : reply.type, request.type);
  return undefined;
}

/** Writes strings to all partitions, and returns them. */
export async function load(sim: Director, count = 40): Promise<Record<string, string>> {
  const keys = [...TAGS.map((tag) => `data${tag}`), ...Array.from({ length: count }, (_, i) => `data${i}`)];
  const values = Object.fromEntries(keys.map((key) => [key, key.padEnd(700, key)]));
  await Promise.all(Object.entries(values).map(([key, value]) => answerTo(sim, setOf(key, value))));
  return values;
}

/**
 * Returns the strings that `load` has written, in the order of a scan.
 * @param between Runs after each page.
 */
export async function scan(
  sim: Director,
  limit = 100,
  between?: () => Promise<void>,
): Promise<readonly [string, string][]> {
  const entries: [string, string][] = [];
  let cursor: Uint8Array = EMPTY_BYTES;
  do {
    const page = await answerTo(sim, { type: 'scan', prefix: fromLatin1('data'), cursor, limit, withValues: true });
    for (const { key, value } of page?.entries ?? []) entries.push([toLatin1(key), toLatin1(value)]);
    cursor = page?.cursor ?? EMPTY_BYTES;
    await between?.();
  } while (cursor.length > 0);
  return entries;
}

export function expectEntries(
  sim: Director,
  entries: readonly [string, string][],
  values: Record<string, string>,
): void {
  sim.expect('I76: a scan has each key once', entries.map(([key]) => key).sort(), Object.keys(values).sort());
  sim.expect('I72: values are kept', entries.find(([key, value]) => values[key] !== value)?.[0] ?? 'all', 'all');
}

export async function expectContents(sim: Director, values: Record<string, string>): Promise<void> {
  expectEntries(sim, await scan(sim), values);
}

/** Repeats `work` until `steps` have ended. */
export async function during(
  sim: Director,
  steps: Promise<unknown>,
  work: () => Promise<unknown>,
  pauseMs = 2,
): Promise<void> {
  const done = new AbortController();
  const repeat = async (): Promise<void> => {
    for (; !done.signal.aborted; await sim.pass(pauseMs)) await work();
  };
  await Promise.all([repeat(), steps.finally(() => done.abort())]);
}
