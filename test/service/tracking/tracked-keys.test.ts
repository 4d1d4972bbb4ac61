/** Tests a node with tracking clients and the primary of their keys, in virtual time. */
import { beforeEach, expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { areComplete } from '../../../src/core/store/watch/invalidations.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { TopologyUpdates } from '../../../src/service/topology.js';
import { Interest } from '../../../src/service/tracking/interest.js';
import { TrackedKeys, type Tracker } from '../../../src/service/tracking/tracked-keys.js';
import { eccTopology } from '../../support/topology.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

let scheduler: VirtualScheduler;
let watch: KeyWatch;
let tracked: TrackedKeys;
let topology: TopologyUpdates;
let announced: string[];
let link: { delayMs: number; stands: boolean };

beforeEach(() => {
  [scheduler, watch, announced, link] = [new VirtualScheduler(), new KeyWatch(), [], { delayMs: 10, stands: true }];
  topology = new TopologyUpdates(() => eccTopology(['here', 'there'], 1, ['there'], 1));
  const interest = new Interest(watch, scheduler, async (keys) => {
    await new Promise<void>((resolve) => scheduler.after(link.delayMs, resolve));
    tracked.onChanged(keys);
  });
  tracked = new TrackedKeys({
    topology,
    scheduler,
    announce: (_, change) => {
      if (link.stands) interest.change(change);
      return Promise.resolve(link.stands);
    },
  });
});

async function client(...prefixes: string[]): Promise<Tracker> {
  const tracker: Tracker = { prefixes, onInvalidated: (keys = ['all']) => announced.push(...keys) };
  await tracked.add(tracker);
  return tracker;
}

test('a write waits until the clients have been notified', async () => {
  await tracked.track(await client(), 'a');
  const recalls = watch.onChanged(Buffer.from('a'));
  await scheduler.advance(9);
  expect([areComplete(recalls), announced]).toEqual([false, []]);
  await scheduler.advance(1);
  expect([areComplete(recalls), announced, watch.isEmpty]).toEqual([true, ['a'], true]);
});

test('a node that hangs is waited for once, and again when it has caught up', async () => {
  await client('');
  link.delayMs = 1_000;
  const recalls = watch.onChanged(Buffer.from('a'));
  await scheduler.advance(330);
  expect([areComplete(recalls), watch.onChanged(Buffer.from('b'))]).toEqual([true, []]);
  await scheduler.advance(1_000);
  expect([announced, watch.onChanged(Buffer.from('c')).length]).toEqual([['a', 'b'], 1]);
});

test('keys whose changes may have been missed are invalidated', async () => {
  const tracker = await client();
  await tracked.track(tracker, 'a');
  topology.maybePublish();
  link.stands = false;
  tracked.onLinkLost('there');
  await tracked.track(tracker, 'a');
  expect(announced).toEqual(['all', 'all', 'a']);
});

test('prefixes are resent until the primary knows them, and earlier reads are invalidated', async () => {
  link.stands = false;
  await client('a');
  link.stands = true;
  await scheduler.advance(5_000);
  expect([announced, watch.isEmpty]).toEqual([['all'], false]);
});

test('the oldest keys are invalidated to free memory', async () => {
  const tracker = await client();
  for (let i = 0; i <= LIMITS.maxTrackedKeys; i++) void tracked.track(tracker, `${i}`);
  expect([announced[0], announced.length, watch.onChanged(Buffer.from('0'))]).toEqual([
    '0',
    LIMITS.maxTrackedKeys / 100,
    [],
  ]);
});

test('clients stop waiting for a silent primary once it is replaced', async () => {
  let primary = 'there';
  topology = new TopologyUpdates(() => eccTopology(['here', 'there'], 1, [primary], 1));
  const announce = (address: string): Promise<boolean> => new Promise((resolve) => address === 'here' && resolve(true));
  tracked = new TrackedKeys({ topology, scheduler, announce });
  const waiting = Promise.all([tracked.track(await client(), 'a'), client('b')]);
  primary = 'here';
  topology.maybePublish();
  await waiting;
  expect(announced).toContain('all');
});
