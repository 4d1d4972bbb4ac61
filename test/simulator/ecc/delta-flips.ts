/**
 * Damages the deltas of plugs at a parity holder for a while, as faulty memory would (I156 d). The checksums of frames
 * protect an entry only until it has been received.
 */
import { FAULT_BEYOND_TOLERANCE } from '../fault-counts.js';
import type { FaultContext } from '../fault-kinds.js';
import type { SimNode } from '../node.js';
import type { EccMode } from './ecc-mode.js';

const MAX_FAULTY_MS = 1_000;
const POLL_MS = 50;

export function flipDeltas(mode: EccMode, { world, prng }: FaultContext, victim: SimNode): boolean {
  const { time, faults, parameters } = world;
  const proc = mode.plane(victim.host)?.proc;
  // After a loss beyond the fault tolerance or a power cut, every remaining shard counts.
  if (parameters.schedule.some(({ fault }) => fault === FAULT_BEYOND_TOLERANCE)) return false;
  if (proc === undefined || parameters.ecc?.journals !== undefined || !mode.oracle.mayLose([victim])) return false;
  const untilMs = time.nowMs + prng.between(1, MAX_FAULTY_MS);
  for (const replica of proc.replicas.values()) {
    for (const folds of replica['roles']['folds'].flatMap((each) => each ?? [])) {
      const apply = folds.plug.bind(folds);
      folds.plug = (store, plug) => {
        if (time.nowMs > untilMs || prng.chance(1, 2)) return apply(store, plug);
        const words = plug.words.slice();
        words[prng.below(words.length)]! ^= 1 << prng.below(32);
        faults.add('bit flipped in a delta');
        return apply(store, { ...plug, words });
      };
    }
  }
  const onRepaired = mode.oracle.markCorrupt(victim);
  const poll = (): void => {
    const owesAny = proc.thread.alive && [...proc.replicas.values()].some(({ parity }) => parity?.owesAny());
    if (time.nowMs > untilMs && !owesAny) onRepaired();
    else time.after(POLL_MS, poll);
  };
  poll();
  return true;
}
