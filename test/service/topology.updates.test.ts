import { expect, test, vi } from 'vitest';
import { TopologyUpdates } from '../../src/service/topology.js';
import { eccTopology } from '../support/topology.js';

test('the new group of a reshape is no change, for which clients would drop their caches, but a loss in it is', () => {
  let lossGenerations = [0];
  const updates = new TopologyUpdates(() => ({ ...eccTopology(['here'], 1, ['here'], 1), lossGenerations }));
  updates.maybePublish();
  const listener = vi.fn<() => void>();
  updates.listen(listener);
  lossGenerations = [0, 0];
  updates.maybePublish();
  expect(listener).not.toHaveBeenCalled();
  lossGenerations = [0, 1];
  updates.maybePublish();
  expect(listener).toHaveBeenCalledOnce();
});
