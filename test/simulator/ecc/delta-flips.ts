/**
 * Damages the deltas of plugs at a parity holder for a while, as faulty memory would (I156 d). The checksums of frames
 * protect an entry only until it has been received. Plugs come in bursts and at few nodes, so the fault waits for one.
 */
import { FAULT_BEYOND_TOLERANCE } from '../fault-counts.js';
import type { FaultContext } from '../fault-kinds.js';
import type { World } from '../world.js';
import type { EccMode } from './ecc-mode.js';
import type { EccProcess } from './ecc-process.js';

const MAX_FAULTY_MS = 1_000;
const POLL_MS = 50;

export function flipDeltas(mode: EccMode, { world, prng }: FaultContext): boolean {
  const { time, faults, parameters } = world;
  // After a loss beyond the fault tolerance or a power cut, every remaining shard counts.
  if (parameters.schedule.some(({ fault }) => fault === FAULT_BEYOND_TOLERANCE)) return false;
  if (parameters.ecc?.journals !== undefined) return false;
  let faulty: { readonly proc: EccProcess; readonly untilMs: number } | undefined;
  for (const node of world.nodes) {
    const proc = mode.plane(node.host)?.proc;
    if (proc === undefined) continue;
    for (const folds of [...proc.replicas.values()].flatMap((replica) => replica['roles']['folds'])) {
      if (folds === undefined) continue;
      const apply = folds.plug.bind(folds);
      folds.plug = (store, plug) => {
        if (mode.isHealed || prng.chance(1, 2)) return apply(store, plug);
        if (faulty === undefined && mode.oracle.mayLose([node])) {
          faulty = { proc, untilMs: time.nowMs + prng.between(1, MAX_FAULTY_MS) };
          markUntilRepaired(mode, world, proc, faulty.untilMs);
        }
        if (faulty?.proc !== proc || time.nowMs > faulty.untilMs) return apply(store, plug);
        const words = plug.words.slice();
        words[prng.below(words.length)]! ^= 1 << prng.below(32);
        faults.add('bit flipped in a delta');
        return apply(store, { ...plug, words });
      };
    }
  }
  return true;
}

/** The node counts as one of the m failures until it owes no segment. */
function markUntilRepaired({ oracle }: EccMode, { time }: World, proc: EccProcess, untilMs: number): void {
  const onRepaired = oracle.markCorrupt(proc);
  const poll = (): void => {
    const owesAny = proc.thread.alive && [...proc.replicas.values()].some(({ parity }) => parity?.owesAny());
    if (time.nowMs > untilMs && !owesAny) onRepaired();
    else time.after(POLL_MS, poll);
  };
  poll();
}
