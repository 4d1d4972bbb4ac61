/** Damages a node's journal, images or open segments, and then takes away the copies that could hide the damage. */
import { assert } from '../../../src/base/assert.js';
import { inSyncMember } from '../../../src/core/cluster/map/cluster-map.js';
import { faultFreeEcc, withJournals } from './calm-parameters.js';
import { A, type Director, type Scenario } from './director.js';
import { expectValues, fillAll, groupOf, holder, P, Q, set } from './retained-steps.js';

/** Returns whether the files of the primary of A, which is down, count as having all that it acknowledged. */
function isComplete(sim: Director): boolean {
  const group = groupOf(sim);
  const member = inSyncMember(group, sim.primary(A).host);
  return member !== undefined && sim.ecc.folders.has(group, member);
}

export const DAMAGE_SCENARIOS: Record<string, Scenario> = {
  'a journal is damaged before its last entries': [
    withJournals('always', { fileBytes: 1_000_000 }),
    async (sim) => {
      await fillAll(sim);
      await set(sim, A, 'new');
      const { disk } = sim.primary(A);
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
      sim.expect('the journal is complete', isComplete(sim));
      sim.ecc.folders.damageJournal(disk);
      sim.expect('I31: a damaged journal does not count as complete', isComplete(sim), false);
      sim.startAll();
      await sim.untilHealthy();
      await expectValues(sim, 'the other nodes restore the partition', ['new', 'old', 'old']);
    },
  ],

  'an image cannot be written, and the power fails': [
    withJournals('always', { fileBytes: 4_000 }),
    async (sim) => {
      await fillAll(sim);
      const { disk } = sim.plane(sim.primary(A));
      let failures = 0;
      const writeImage = disk.writeImage.bind(disk);
      disk.writeImage = (group, pieces) =>
        group === 0 ? Promise.reject(new Error(`EIO ${++failures}`)) : writeImage(group, pieces);
      await sim.until('a checkpoint fails', () => sim.fill(A).then(() => failures > 0));
      // The other groups need time for their images, after which nothing else holds the old files.
      for (let round = 0; round < 12; round++) await sim.fill(A).then(() => sim.pass(100));
      await set(sim, A, 'new');
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
      sim.expect('I31: a failed image replaces no journal file', isComplete(sim));
      sim.startAll();
      await sim.untilHealthy();
      await expectValues(sim, 'no acknowledged write is lost', ['new', 'old', 'old']);
    },
  ],

  'a learner stops before it has used the segments that it kept': [
    faultFreeEcc({ comparesSegments: true }),
    async (sim) => {
      await fillAll(sim);
      sim.ecc.folders.hasFaultyStops = false;
      const node = holder(sim, 0);
      const stop = (): Promise<void> => new Promise((resolve) => node.stop(resolve));
      await stop();
      await sim.until('the node is removed', () => inSyncMember(groupOf(sim), node.host) === undefined);
      await set(sim, A, 'new');
      sim.stallReplication(A, [node]);
      node.start();
      await sim.until('the node learns', () => groupOf(sim).joining.length > 0);
      await sim.pass();
      await stop();
      sim.ecc.net.heal();
      node.start();
      const kept = sim.plane(node).proc.restoredImages['images'].get(0)?.retained.all() ?? [];
      sim.expect('its image has the segments', kept.length > 0);
      await sim.untilHealthy();
      await expectValues(sim, 'I12: kept segments are those of the primary', ['new', 'old', 'old']);
    },
  ],

  'a bit flips in a segment that a worker is to fold': [
    faultFreeEcc({ defersFolds: true }),
    async (sim) => {
      const plane = sim.plane(holder(sim, P));
      const parity = plane.proc.replicas.get(0)?.parity;
      assert(parity !== undefined, 'the node holds parity');
      const foldLater = parity.foldLater.bind(parity);
      parity.foldLater = (number, deferred) => {
        parity.foldLater = foldLater;
        deferred.change.bytes[100]! ^= 1;
        foldLater(number, deferred);
      };
      await Promise.all([
        sim.when('I111 d: the corrupt segment is owed', () => parity.owed().length > 0),
        fillAll(sim),
      ]);
      plane.scrub();
      await sim.until('the scrubber folds it', () => parity.owed().length === 0);
      holder(sim, Q).crash();
      await sim.failOver(A);
      await expectValues(sim, 'the repaired shard rebuilds the segment', ['old', 'old', 'old']);
      sim.startAll();
    },
  ],
};
