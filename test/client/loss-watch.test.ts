import { expect, test } from 'vitest';
import { DcacheClient } from '../../src/client/client.js';
import { LossWatch, type LossEvent } from '../../src/client/loss-watch.js';
import { FakeNode, mapAnswers } from '../support/fake-node.js';
import { eccTopology } from '../support/topology.js';
import { waitFor } from '../support/wait-for.js';

test('a loss from before the client connected is ignored, and a later one is reported once', () => {
  const watch = new LossWatch();
  const learn = (...lossGenerations: number[]): LossEvent | undefined => watch.update({ lossGenerations });
  expect(learn()).toBeUndefined();
  expect(learn(1, 0, 2)).toBeUndefined();
  expect(learn(1, 1, 3)).toEqual({ groups: [1, 2], lossGenerations: [1, 3] });
  expect(learn(1, 1, 3)).toBeUndefined();
});

test('a loss is reported for a group that a reshape has created since the last topology', () => {
  const watch = new LossWatch();
  watch.update({ lossGenerations: [0] });
  expect(watch.update({ lossGenerations: [0, 0, 1] })).toEqual({ groups: [2], lossGenerations: [1] });
});

test('a lagging node neither reports nor retracts a loss', () => {
  const watch = new LossWatch();
  watch.update({ lossGenerations: [0] });
  watch.update({ lossGenerations: [2] });
  expect(watch.update({ lossGenerations: [1] })).toBeUndefined();
  expect(watch.update({ lossGenerations: [2] })).toBeUndefined();
});

test('the listeners of a client are called until they are removed', async () => {
  const node = await FakeNode.start(mapAnswers());
  const topology = (mapIndex: number, generation: number): ReturnType<typeof eccTopology> =>
    eccTopology([node.address], 1, [node.address], mapIndex, [generation]);
  node.setTopology(topology(1, 0));
  const client = new DcacheClient({ endpoints: [node.address] });
  const reported: LossEvent[] = [];
  const listener = (loss: LossEvent): void => void reported.push(loss);
  expect(client.on('loss', listener)).toBe(client);
  await client.set('key', 'v');
  node.setTopology(topology(2, 1));
  await waitFor('the loss is reported', () => reported.length === 1);
  expect(reported).toEqual([{ groups: [0], lossGenerations: [1] }]);
  client.off('loss', listener);
  node.setTopology(topology(3, 2));
  await client.set('key', 'w');
  await client.set('key', 'x');
  expect(reported).toHaveLength(1);
  await client.close();
  await node.kill();
});

test('an unknown event is rejected by name', () => {
  const client: { on(event: string, listener: () => void): unknown } = new DcacheClient();
  expect(() => client.on('lost', () => undefined)).toThrow(
    'there is no event "lost"; the events are connect, disconnect, error, loss',
  );
});
