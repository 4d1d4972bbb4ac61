/** Provides the steps of the scenarios in which group 0 discards segments (docs/internals/replication.md, I147). */
import { assert } from '../../../src/base/assert.js';
import { visitEntry } from '../../../src/core/replication/codecs/entry-codec.js';
import type { DataMessage } from '../../../src/core/replication/messages.js';
import type { ParityShards } from '../../../src/core/replication/parity-shards.js';
import type { Primary } from '../../../src/core/replication/primary.js';
import { A, B, C, type Director, FILLER, fillerKeys } from './director.js';
import { get, groupOf, holder, intercept, replicaAt } from './retained-steps.js';

export const KEYS = [A, B, C];

export function primaryAt(sim: Director, position: number): Primary {
  const primary = sim.plane(sim.primary(KEYS[position]!)).proc.replicas.get(0)?.primary(position);
  assert(primary !== undefined, 'the partition has a primary');
  return primary;
}

export function parityAt(sim: Director, position: number): ParityShards {
  const { parity } = replicaAt(sim, position);
  assert(parity !== undefined, 'the holder has parity');
  return parity;
}

/** Drops the matching messages to a holder, until the returned function is called. */
export function drop(sim: Director, position: number, matches: (message: DataMessage) => boolean): () => void {
  let isDropping = true;
  intercept(sim, position, (message) => !isDropping || !matches(message));
  return () => (isDropping = false);
}

export function isOfType(type: DataMessage['type']): (message: DataMessage) => boolean {
  return (message) => message.type === type;
}

/** Counts what reaches a parity holder from now on. */
export function countReceived(
  sim: Director,
  position: number,
): Record<'bytes' | 'moved' | 'released' | 'discards', number> {
  const counts = { bytes: 0, moved: 0, released: 0, discards: 0 };
  intercept(sim, position, (message) => {
    for (const { bytes } of message.type === 'append' ? message.entries : []) {
      counts.bytes += bytes.length;
      visitEntry(bytes, {
        move: (_to, _from, _tag, record) => (counts.moved += record.length),
        release: (_number, _checksum, content) => (counts.released += content.length),
        discard: () => counts.discards++,
      });
    }
    return true;
  });
  return counts;
}

export async function expectSurvival(sim: Director, key: string): Promise<void> {
  await sim.pass();
  for (const position of [KEYS.indexOf(key), (KEYS.indexOf(key) + 1) % KEYS.length]) holder(sim, position).crash();
  await sim.until('the group fails over', () => groupOf(sim).inSync.length === KEYS.length);
  await sim.pass(500);
  for (const each of fillerKeys(key))
    sim.expect(`I147: ${each} survives two failures`, (await get(sim, each)) === FILLER);
}
