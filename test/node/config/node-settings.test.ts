import { expect, test } from 'vitest';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import { resolveConfig } from '../../../src/node/config/config.js';
import { NO_LIMITS } from '../../../src/platform/system/machine-limits.js';
import { nearRules } from '../../../src/service/near/near-holds.js';
import { member } from '../../core/cluster/some-members.js';
import { fakeSettings } from '../../support/fake-settings.js';

const MIB = 1024 ** 2;

test('a value of the cluster overrides the flag until it is reset', async () => {
  const settings = fakeSettings(resolveConfig({ maxMemory: '64mb', eviction: 'allkeys-lru' }, 1));
  const { memoryRules, compression } = settings;
  await settings.change({ maxmemory: 'off', 'maxmemory-policy': 'VOLATILE-TTL', compression: 'yes' });
  expect([memoryRules.maxBytes, memoryRules.policy, compression.isOn]).toEqual([Infinity, 'ttl', true]);
  await settings.change({ maxmemory: '', 'maxmemory-policy': '', compression: '' });
  expect([memoryRules.maxBytes, memoryRules.policy, compression.isOn]).toEqual([64 * MIB, 'lru', false]);
});

const NEW = { foundingVersion: NEWEST_CLUSTER_VERSION, members: [member(1)] };
const UPGRADED = { members: [member(1)] };
const WITH_PERSIST_OFF = { ...NEW, members: [member(1), { ...member(2), isPersistOff: true }] } as const;

test.each([
  ['on', 'in a new ecc cluster', {}, NEW],
  ['on', 'in a new raft cluster', { mode: 'raft' }, NEW],
  ['off', 'in a new cluster with the flag', { compression: 'off' }, NEW],
  ['off', 'in an upgraded cluster', {}, UPGRADED],
  ['on', 'in an upgraded cluster with the flag', { compression: 'on' }, UPGRADED],
  ['off', 'with --persist off', { persist: 'off' }, NEW],
  ['on', 'with --persist off and the flag', { persist: 'off', compression: 'on' }, WITH_PERSIST_OFF],
  ['off', 'if another member has --persist off', {}, WITH_PERSIST_OFF],
  ['off', 'after `cluster persist off`', {}, { ...NEW, persist: 'off' }],
  ['on', 'if `cluster persist` overrides --persist off', { persist: 'off' }, { ...WITH_PERSIST_OFF, persist: 'stop' }],
] as const)('compression is %s %s, unless the live setting overrides it', async (value, _, options, view) => {
  const settings = fakeSettings(resolveConfig(options, 1));
  const { compression } = settings;
  settings.onView(view);
  expect([settings.values.compression, compression.isOn, settings.overrides]).toEqual([value, value === 'on', {}]);
  await settings.change({ compression: value === 'on' ? 'off' : 'on' });
  expect(compression.isOn).toBe(value !== 'on');
  await settings.change({ compression: '' });
  expect(compression.isOn).toBe(value === 'on');
});

test.each([
  ['maxmemory', '17gb', 'from 1mb to 16gb, or 0 for no limit: raft mode'],
  ['maxmemory-policy', 'volatile-lrm', 'the nearest to volatile-lrm is volatile-lru'],
  ['timeout', '-1', 'at least 0'],
  ['min-replicas-to-write', '1', 'must be 0 in raft mode'],
  ['pause-expiry', '5', 'yes or no'],
  ['remove-slow-nodes', 'off', 'yes or no'],
  ['port', '1', 'not one of the settings'],
])('%s %s is refused, and nothing changes', async (name, value, why) => {
  const settings = fakeSettings();
  await expect(settings.change({ compression: 'on', [name]: value })).rejects.toThrow(why);
  expect(settings.overrides).toEqual({});
});

test('a pause of expiry keeps its start until it is ended', async () => {
  const settings = fakeSettings();
  settings.onRegistry([['config:pause-expiry', '5']]);
  await settings.change({ 'pause-expiry': 'yes' });
  expect(settings.pausedSinceMs).toBe(5);
  await settings.change({ 'pause-expiry': 'no' });
  expect([settings.pausedSinceMs, settings.overrides]).toEqual([undefined, {}]);
});

test('a limit beyond the cgroup is refused, and reduced if another node has accepted it', async () => {
  const settings = fakeSettings(
    resolveConfig({ mode: 'raft', nodes: 1 }, 1, { ...NO_LIMITS, memoryBytes: 1000 * MIB }),
  );
  await expect(settings.change({ maxmemory: '2gb' })).rejects.toThrow('at most 800mb');
  settings.onRegistry([['config:maxmemory', String(2048 * MIB)]]);
  expect(settings.memoryRules.maxBytes).toBe(800 * MIB);
});

test('a resync may exceed the flag after a reset, but only if a limit was set before', async () => {
  const settings = fakeSettings(resolveConfig({ maxMemory: '64mb' }, 1));
  await settings.change({ maxmemory: '' });
  expect(settings.memoryRules.ceilingBytes).toBeUndefined();
  await settings.change({ maxmemory: '1gb' });
  await settings.change({ maxmemory: '' });
  expect(settings.memoryRules.ceilingBytes).toBe(Infinity);
});

test('the table of client-side caches follows the limit', async () => {
  const settings = fakeSettings();
  const rules = nearRules(10, settings.memoryRules);
  rules.pairsLeft--;
  await settings.change({ maxmemory: '16mb' });
  expect(rules.pairsLeft).toBe(nearRules(10, { maxBytes: 16 * MIB }).pairsLeft - 1);
});

test('workers share the limit, and report that of their machine', async () => {
  const settings = fakeSettings(resolveConfig({ workers: 3, maxMemory: '1gb' }, 1));
  expect(settings.values.maxmemory).toBe(String(1024 * MIB));
  await settings.change({ maxmemory: '30gb' });
  expect([settings.memoryRules.maxBytes, settings.values.maxmemory]).toEqual([10_240 * MIB, String(30_720 * MIB)]);
  await expect(settings.change({ maxmemory: '20mb' })).rejects.toThrow('from 45mb to 49152gb');
});

test('in ecc mode the limit may exceed the address space of one store', async () => {
  const settings = fakeSettings(resolveConfig({ maxMemory: '64gb' }, 1));
  expect(settings.memoryRules.maxBytes).toBe(2 ** 36);
  await settings.change({ maxmemory: String(2 ** 40 + 1) });
  expect([settings.memoryRules.maxBytes, settings.values.maxmemory]).toEqual([2 ** 40 + 1, String(2 ** 40 + 1)]);
});

test.each([
  ['noeviction', 'noeviction'],
  ['volatile-ttl', 'ttl'],
  ...['lru', 'lfu', 'random'].flatMap((order) => [
    [`allkeys-${order}`, 'lru'],
    [`volatile-${order}`, 'volatile-lru'],
  ]),
])('%s is served by %s, and reads back as it was given', async (name, policy) => {
  const [flagged, changed] = [
    fakeSettings(resolveConfig({ eviction: name, maxMemory: '64mb' }, 1)),
    fakeSettings(resolveConfig({}, 1)),
  ];
  await changed.change({ 'maxmemory-policy': name });
  for (const { values, memoryRules } of [flagged, changed])
    expect([values['maxmemory-policy'], memoryRules.policy]).toEqual([name, policy]);
});

test('only an upgraded cluster protects collections, until that is ended', async () => {
  const settings = fakeSettings(resolveConfig({}, 1));
  const state = (): unknown => [settings.values['protect-collections'], settings.memoryRules.evictsCollections];
  settings.onView(NEW);
  expect(state()).toEqual(['no', true]);
  settings.onView({ ...NEW, foundingVersion: 12 });
  expect(state()).toEqual(['yes', false]);
  await settings.change({ 'protect-collections': 'no' });
  expect(state()).toEqual(['no', true]);
});

test.each([
  [{}, true],
  [{ 'reuse-holes': 'no' }, false],
  [{ 'min-replicas-to-write': '1' }, true],
  [{ 'min-replicas-to-write': '2' }, false],
])('with the settings %o, whether holes are reused is %s', async (values, reusesHoles) => {
  const settings = fakeSettings(resolveConfig({ mode: 'ecc', nodes: 5 }, 1));
  settings.onView(NEW);
  await settings.change(values);
  expect(settings.memoryRules.reusesHoles).toBe(reusesHoles);
});
