/** Tests when the quarantine of a first strike ends (I167 b). */
import { expect, test } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { type ClusterMap, EMPTY_MAP, type Group } from '../../../src/core/cluster/map/cluster-map.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { Containment } from '../../../src/service/containment/containment.js';
import { InternalErrors } from '../../../src/service/containment/internal-errors.js';
import { localContainment } from '../../support/containment.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const KEY = Buffer.from('key');

function mapAt(epoch: number, holders: readonly string[], inSyncCount: number): ClusterMap {
  const inSync = holders.slice(0, inSyncCount).map((nodeId) => ({ nodeId, incarnation: 1 }));
  return { ...EMPTY_MAP, groups: [{ id: 0, epoch, holders, inSync } as unknown as Group] };
}

test('a strike ends with the healing of its group, although its reporter has been replaced', async () => {
  const scheduler = new VirtualScheduler();
  const reporter = localContainment(scheduler, 'n3');
  reporter.onMap(mapAt(5, ['n1', 'n2', 'n3'], 2));
  reporter.strike({ id: 'one', culprit: [KEY], partition: '0.1', error: 'planted', group: 0, wasInSync: true });

  const entries = new Map(reporter.entries);
  let revision = 0;
  const publish = (): void =>
    other.onView({ registry: { revision: ++revision, entries: [...entries] } } as unknown as ClusterView);
  const other = new Containment({
    nodeId: 'n1',
    errors: new InternalErrors(),
    scheduler,
    logger: NULL_LOGGER,
    wallMs: () => 0,
    commit: (plan) => {
      for (const [name, value] of plan(entries)) entries.set(name, value);
      return Promise.resolve(publish());
    },
  });
  const isRefusedAt = async (map: ClusterMap): Promise<boolean> => {
    other.onMap(map);
    await scheduler.advance(1);
    return other.refusalOf({ type: 'get', key: KEY }) !== undefined;
  };
  publish();
  // A map from before the damage is no evidence of healing.
  await isRefusedAt(mapAt(4, ['n1', 'n2', 'n3'], 3));
  expect(await isRefusedAt(mapAt(5, ['n1', 'n2', 'n3'], 2))).toBe(true);
  expect(await isRefusedAt(mapAt(6, ['n1', 'n2', 'n4'], 3))).toBe(false);
  expect(await isRefusedAt(mapAt(7, ['n1', 'n2', 'n4'], 2))).toBe(false);
});
