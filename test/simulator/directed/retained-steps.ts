/** Provides the steps of the scenarios that exceed the fault tolerance of group 0. */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { reportLoss } from '../../../src/core/cluster/loss/loss-report.js';
import { type Group, inSyncMember } from '../../../src/core/cluster/map/cluster-map.js';
import type { DataMessage } from '../../../src/core/replication/messages.js';
import type { Replica } from '../../../src/core/replication/replica.js';
import { atLeader } from '../administrator.js';
import type { SimNode } from '../node.js';
import type { JournalParameters } from '../scenario/ecc-parameters.js';
import type { Parameters } from '../scenario/parameters.js';
import { faultFreeEcc, ECC, withJournals } from './calm-parameters.js';
import { A, B, C, type Director, FILLER, fillerKeys, processOf, setOf } from './director.js';

export const BEYOND_M = faultFreeEcc({ loss: 'person' });
/** The parity positions of group 0. A, B and C are at positions 0, 1 and 2. */
export const [P, Q] = [3, 4];

export function journaled(persist: 'always' | 'everysec', changes: Partial<JournalParameters> = {}): Parameters {
  return faultFreeEcc({ ...withJournals(persist, changes).ecc, loss: 'person' });
}

export function groupOf(sim: Director): Group {
  const [group] = sim.ecc.map.groups;
  assert(group !== undefined, 'the groups exist');
  return group;
}

export function holder(sim: Director, position: number): SimNode {
  const node = sim.world.nodes.find(({ host }) => host === groupOf(sim).holders[position]);
  assert(node !== undefined, 'the position has a holder');
  return node;
}

export function replicaAt(sim: Director, position: number): Replica {
  const replica = sim.plane(holder(sim, position)).proc.replicas.get(0);
  assert(replica !== undefined, 'the holder has a replica');
  return replica;
}

/** Shows a holder's messages of group 0 to `mayPass`, which may drop them. */
export function intercept(sim: Director, position: number, mayPass: (message: DataMessage) => boolean): void {
  const replica = replicaAt(sim, position);
  const deliver = replica.onMessage.bind(replica);
  replica.onMessage = (from, message, nowMs) => {
    if (mayPass(message)) deliver(from, message, nowMs);
  };
}

/** Returns the new version, or the error code. */
export async function set(sim: Director, key: string, value: string): Promise<number | string> {
  const reply = await sim.ask(sim.primary(key), setOf(key, value));
  return reply instanceof DcacheError ? reply.code : reply.type === 'set' ? reply.version : reply.type;
}

/** Returns the value, or the error code. */
export async function get(sim: Director, key: string): Promise<string | null> {
  const reply = await sim.ask(sim.primary(key), { type: 'get', key: fromLatin1(key) });
  if (reply instanceof DcacheError) return reply.code;
  return reply.type === 'get' ? reply.value && toLatin1(reply.value) : reply.type;
}

export async function fillAll(sim: Director): Promise<void> {
  for (const key of [A, B, C]) {
    await sim.fill(key);
    await set(sim, key, 'old');
  }
}

export async function expectValues(
  sim: Director,
  claim: string,
  values: readonly string[],
  filled = [A, B, C],
): Promise<void> {
  sim.expect(claim, [await get(sim, A), await get(sim, B), await get(sim, C)], values);
  for (const key of filled.flatMap(fillerKeys)) sim.expect(`${claim}: ${key}`, (await get(sim, key)) === FILLER);
}

/** Pauses the holders until they are removed, and returns the function that resumes them. */
export async function pauseUntilRemoved(sim: Director, ...positions: readonly number[]): Promise<() => void> {
  const nodes = positions.map((position) => holder(sim, position));
  for (const proc of nodes.map(processOf)) for (const thread of [proc.controlThread, proc.dataThread]) thread.pause();
  const isOut = ({ host }: SimNode): boolean =>
    sim.ecc.map.groups.every((group) => inSyncMember(group, host) === undefined);
  await sim.until('paused nodes are removed', () => nodes.every(isOut));
  await sim.pass(2 * ECC.timings.heartbeatMs);
  return () => nodes.forEach((node) => processOf(node).resume());
}

export function restartEmpty(sim: Director, position: number): void {
  const node = holder(sim, position);
  node.crash();
  sim.ecc.folders.wipe(node.disk);
  node.start();
}

/** Acts as the operator until no group is lost. */
export async function decide(sim: Director, choice: 'roll back' | 'accept'): Promise<void> {
  await sim.pass(3_000);
  await atLeader(sim.world, (control) => {
    const losses = control.previewLosses().map(reportLoss);
    return control.acceptLosses(
      losses.map(({ group, epoch, copies }) => ({
        group,
        epoch,
        rollBackTo: choice === 'accept' ? [] : copies.map(({ joinIndex }) => joinIndex),
      })),
    );
  });
}
