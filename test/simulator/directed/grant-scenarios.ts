/** Returns the memory grant that a large write has asked for and not used (docs/internals/storage.md, I110). */
import { assert } from '../../../src/base/assert.js';
import { faultFreeEcc } from './calm-parameters.js';
import { A, type Director, processOf, type Scenario, setOf, type Steps } from './director.js';

const MIB = 1024 ** 2;

const limited = (steps: Steps): Scenario => [
  { ...faultFreeEcc(), memoryRules: [{ maxBytes: 16 * MIB, policy: 'noeviction' }] },
  steps,
];

/** Obtains a large grant for the partition of A. Returns what each end counts beyond its earlier grant. */
async function enlargeGrant(sim: Director): Promise<Record<'held' | 'kept', () => number>> {
  await sim.ask(sim.primary(A), setOf(A, 'first'));
  await sim.pass();
  const primary = sim.plane(sim.primary(A)).proc.replicas.get(0)?.primary(0);
  const member = sim.plane(sim.parityHolder(0)).proc.memory;
  assert(primary !== undefined && member !== undefined, 'the group is open');
  const [allowanceBytes, freeBytes] = [primary.memory.allowanceBytes, member.freeBytes];
  const held = (): number => primary.memory.allowanceBytes - allowanceBytes;
  const kept = (): number => freeBytes - member.freeBytes;
  // This is the request of a large write that is then abandoned.
  primary.memory.ask(2 * MIB, processOf(sim.primary(A)).dataThread.nowMs());
  await sim.ask(sim.primary(A), setOf(A, 'small'));
  sim.expect('the grant is enlarged', Math.min(held(), kept()) > MIB);
  return { held, kept };
}

export const GRANT_SCENARIOS: Record<string, Scenario> = {
  'a large grant stays unused': limited(async (sim) => {
    const { kept } = await enlargeGrant(sim);
    await sim.until('I110 c: the member regains its memory', () => kept() < MIB / 8);
    await enlargeGrant(sim);
  }),

  'a return crosses an acknowledgement': limited(async (sim) => {
    const { held, kept } = await enlargeGrant(sim);
    const { host } = sim.primary(A);
    const members = [sim.parityHolder(0).host, sim.parityHolder(1).host];
    for (const member of members) sim.ecc.net.cut(member, host);
    const written = sim.ask(sim.primary(A), setOf(A, 'second'));
    await sim.until('I110 c: the member regains its memory', () => kept() < MIB / 8);
    sim.ecc.net.heal();
    await written;
    await sim.pass();
    sim.expect('I110 b: an earlier acknowledgement does not restore the grant', held() < MIB / 8);
  }),
};
