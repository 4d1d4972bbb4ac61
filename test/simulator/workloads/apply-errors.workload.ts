/**
 * Makes the nodes of raft mode throw while they apply entries: once on one node, in any write or in maintenance, or on
 * all nodes whenever a chosen key passes (I166). The other workloads must notice neither.
 */
import { fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { ALWAYS, NO_EXPIRY } from '../../../src/protocol/requests.js';
import { ApplyBugs } from '../apply-bugs.js';
import { SIM_PIECES } from '../piece-sizes.js';
import type { StoreClient } from '../store-client.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

const PREFIX = 'poisoned ';
/** Each error stops a node for a while, and the other workloads need time too. */
const MAX_PAUSE_MS = 1_500;

export const APPLY_ERRORS: Workload = {
  name: 'apply errors',
  cannotBear: ['ecc mode', 'the Map store', 'older releases'],
  partners: ['history'],
  covers: [],
  start(run) {
    const { world, prng } = run;
    const bugs = new ApplyBugs(world);
    const client = run.storeClient();
    let [lastIndex, keyCount] = [0, 0];
    const failOnce = (): void => {
      const { host } = prng.pick(world.nodes);
      let points = prng.below(200);
      // Several nodes that fail at the same write would make it void.
      bugs.plantOnce((point) => {
        const isDue = !run.isHealed && point.host === host && point.index > lastIndex && points-- <= 0;
        if (!isDue) return false;
        lastIndex = point.index;
        world.reach.count('one-off errors in entries');
        return true;
      });
    };
    run.loop(async () => {
      if (prng.chance(1, 2)) failOnce();
      else await writePoisoned(run, bugs, client, `${PREFIX}${keyCount++}`);
    }, MAX_PAUSE_MS);
    return async () => {
      await run.until('a store stays suspect', () => world.leader() !== undefined && bugs.suspects.length === 0);
      for (const { id, keys } of bugs.verdicts) {
        world.reach.count('writes made void');
        if (keys.length !== 1 || !keys[0]!.startsWith(PREFIX)) run.fail('I166: a one-off error voids nothing', id);
      }
    };
  },
};

async function writePoisoned(run: WorkloadRun, bugs: ApplyBugs, client: StoreClient, name: string): Promise<void> {
  const { prng } = run;
  bugs.poison(name, prng.below(12));
  const key = fromLatin1(name);
  const value = new Uint8Array(prng.pick([1, 100, SIM_PIECES.pieceBytes * 2]));
  const set = { type: 'set', key, value, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false } as const;
  const replies = await Promise.all(Array.from({ length: prng.between(1, 3) }, () => client.send(set)));
  if (replies.some((reply) => !(reply instanceof DcacheError) && reply.type === 'set'))
    run.fail('I166: a write that fails everywhere is not acknowledged', name);
  const read = await client.send({ type: 'get', key });
  if (!(read instanceof DcacheError) && read.type === 'get' && read.value !== null)
    run.fail('I162: an interrupted write is not visible', name);
}
