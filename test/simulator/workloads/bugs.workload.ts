/**
 * Makes the nodes of ecc mode throw: once at a random point, or at one point whenever a chosen key passes it. An operator
 * lifts the quarantines. The other workloads may get internal errors, but never a wrong reply (I162).
 */
import { fromLatin1 } from '../../../src/base/bytes.js';
import { liftEntry } from '../../../src/core/cluster/containment/strikes.js';
import { outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import { type Bug, PlantedBugs, removePlantedBugs } from '../ecc/planted-bugs.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

/** Each error may cost a failover, and the other workloads need time too. */
const MAX_PAUSE_MS = 1_500;
/** Whole segments and large entries contain the key too, but do not trigger the bug. */
const MAX_MARKED_BYTES = 600;

export const BUGS: Workload = {
  name: 'bugs',
  weight: 2,
  cannotBear: ['raft mode', 'older releases'],
  covers: [],
  start(run) {
    const { prng } = run;
    const bugs = new PlantedBugs(run.world);
    const client = run.redisClient();
    let keyCount = 0;
    run.loop(async () => {
      if (prng.chance(1, 4)) return poison(run, bugs, client, `poisoned ${keyCount++}.`);
      if (prng.chance(1, 3)) liftQuarantines(run);
      // Counting only the first visit of each point gives the rare ones a chance.
      const seen = prng.chance(1, 2) ? new Set<string>() : undefined;
      let left = prng.below(seen === undefined ? 1_000 : 300);
      bugs.planted.clear();
      bugs.plantOnce(({ name }) => {
        if (seen?.has(name) === true) return false;
        seen?.add(name);
        return !run.isHealed && left-- <= 0;
      });
    }, MAX_PAUSE_MS);
    run.whenHealed(async () => {
      removePlantedBugs();
      await run.until('a quarantine stays', () => liftQuarantines(run));
    });
    return undefined;
  },
};

/** Writes the key once to see where it passes, and then makes one of those points throw. */
async function poison(run: WorkloadRun, bugs: PlantedBugs, client: SimRedisClient, key: string): Promise<void> {
  const { prng } = run;
  const mark = Buffer.from(fromLatin1(key));
  const isMarked = (arg: unknown): boolean =>
    arg instanceof Uint8Array && arg.length <= MAX_MARKED_BYTES && Buffer.from(arg).includes(mark);
  const passed = new Set<string>();
  const observer: Bug = ({ name, args }) => args.some(isMarked) && passed.add(name).size === 0;
  const write = prng.pick([
    ['SET', key],
    ['APPEND', key],
    ['RPUSH', key],
    ['MSET', `other ${key}`, 'x', key],
  ]);
  bugs.planted.add(observer);
  await client.send([[...write, 'first']]);
  bugs.planted.delete(observer);
  if (passed.size === 0) return;
  const point = prng.pick([...passed]);
  const bug: Bug = ({ name, args }) => name === point && !run.isHealed && args.some(isMarked);
  bugs.planted.add(bug);
  const refused: string[] = [];
  for (let i = 0; i < 4; i++) {
    const [reply = ''] = await client.send([[...write, `value ${i}`]]);
    if (outcomeOf(reply) === 'not-done') refused.push(`value ${i}`);
    if (reply.includes('is quarantined')) run.world.reach.count('requests for quarantined keys');
  }
  bugs.planted.delete(bug);
  liftQuarantines(run);
  const [read = ''] = await client.send([write[0] === 'RPUSH' ? ['LRANGE', key, '0', '-1'] : ['GET', key]]);
  if (refused.some((value) => read.includes(value))) run.fail('I163: a refused write has no effect', `${key}: ${read}`);
}

/** Returns whether no node knows of a strike. */
function liftQuarantines({ world }: WorkloadRun): boolean {
  const procs = world.nodes.flatMap(({ proc }) => proc ?? []);
  const knowing = procs.filter(({ containment }) => containment.triggers.length > 0);
  const proc = knowing.find((each) => each === world.leader()?.proc) ?? knowing[0];
  const lifts = proc?.containment.triggers.map(liftEntry) ?? [];
  proc?.dataThread.post(() => proc.containment.change((entries) => lifts.filter(([name]) => entries.has(name))));
  return proc === undefined;
}
