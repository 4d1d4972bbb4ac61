/** Tests checkpoints on five nodes with journals, in virtual time. */
import { describe, expect, test, vi } from 'vitest';
import { DcacheError } from '../../../../src/base/errors.js';
import { applyAll } from '../../../core/cluster/some-maps.js';
import { fileOf } from '../../../support/images.js';
import { ValueFiles } from '../../../support/memory-disk.js';
import type { Outcome, VirtualNodes } from '../virtual-nodes.js';
import {
  ALL,
  clusterWith,
  cutPower,
  fill,
  KEY,
  KEYS,
  killAll,
  MAP,
  valueOf,
  versionOf,
  write,
} from './journaled-cluster.js';

describe('with always', () => {
  test('a write is answered when all members have flushed it, and survives a power cut', async () => {
    const cluster = await clusterWith('always');
    cluster.flushMs = 100;
    expect(await cluster.execute(1, write('slow'), 90)).toBeUndefined();
    await cluster.scheduler.advance(100);
    cluster.flushMs = 5;
    expect(await cluster.execute(1, write('kept'), 10)).toMatchObject({ applied: true });
    await cutPower(cluster, 'resume');
    expect(cluster.node(4).saved).toMatchObject([{ isJournaled: true, isPartial: false }]);
    expect(await valueOf(cluster)).toBe('kept');
  });

  test('the journal stays about twice as large as the data, and with the images it has the latest values', async () => {
    const cluster = await clusterWith('always');
    Object.assign(cluster.diskRules, { fileBytes: 200_000, minJournalBytes: 400_000 });
    for (const letter of 'abcdefghijkl') await fill(cluster, letter);
    await cluster.scheduler.advance(2_000);
    const { side, values } = cluster.node(1);
    expect(values.images.size).toBe(1);
    expect(side.checkpoints?.journalBytes).toBeLessThan(3 * side.storeStats.bytes);
    await cutPower(cluster, 'resume');
    for (const key of KEYS.slice(0, 40)) expect(await valueOf(cluster, key)).toBe('l'.repeat(3_000));
  });

  test('the journal keeps its files until the image that replaces them is recorded', async () => {
    const cluster = await clusterWith('always');
    cluster.diskRules.fileBytes = 200_000;
    await fill(cluster, 'a');
    const naming = cluster.nodes.map(({ disk }) =>
      vi.spyOn(disk, 'nameImage').mockReturnValue(new Promise(() => undefined)),
    );
    for (const { side } of cluster.nodes) Object.assign(side.checkpoints?.of(0) ?? {}, { isIncomplete: true });
    await cluster.scheduler.advance(2_000);
    await fill(cluster, 'l');
    await cluster.scheduler.advance(2_000);
    expect(naming[0]).toHaveBeenCalled();
    expect(cluster.node(1).values.journal.has(1)).toBe(true);
    await cutPower(cluster, 'resume');
    expect(await valueOf(cluster)).toBe('l'.repeat(3_000));
  });

  test('replaying old maps drops no data for incarnations that the journal no longer records', async () => {
    const cluster = await clusterWith('always');
    cluster.diskRules.fileBytes = 1;
    await cutPower(cluster, 'resume');
    await cluster.scheduler.advance(1_000);
    await cluster.execute(1, write('kept'));
    const { incarnation } = cluster.node(1).self;
    const { side, saved } = cluster.restart(1);
    side.onEvents([
      { type: 'view', view: cluster.view() },
      { type: 'map', index: 10, map: MAP },
    ]);
    expect(saved).toMatchObject([{ incarnation }]);
    expect(side.notServing).toContain('is waiting for the other nodes');
  });

  test('a node with a full disk refuses writes, serves reads, asks to leave, and resumes when space is free', async () => {
    const cluster = await clusterWith('always');
    const { disk, reports, side } = cluster.node(1);
    await cluster.execute(1, write('old', KEYS[1]));
    disk.isFull = true;
    expect(await cluster.execute(1, write('under way'))).toBeUndefined();
    expect(await cluster.execute(1, write('refused'))).toMatchObject({ code: 'DISK_FULL' });
    expect(await valueOf(cluster, KEYS[1])).toBe('old');
    expect([reports.at(-1)?.leaving, side.checkpoints?.failure]).toEqual([true, expect.stringContaining('ENOSPC')]);
    disk.isFull = false;
    await cluster.scheduler.advance(1_500);
    expect([reports.at(-1)?.leaving, side.checkpoints?.failure]).toEqual([false, undefined]);
    await cutPower(cluster, 'resume');
    expect(await valueOf(cluster)).toBe('under way');
  });

  test.each([1, 4])('n%i exits and invalidates its disk state if committed entries were lost', async (number) => {
    const cluster = await clusterWith('always');
    const dataDirs: ValueFiles[] = [];
    dataDirs[number] = new ValueFiles(cluster.node(number).values);
    for (const value of ['one', 'two']) await cluster.execute(1, write(value));
    await cutPower(cluster, 'resume', dataDirs);
    await cluster.scheduler.advance(100);
    expect(ALL.filter((each) => cluster.node(each).failures.length > 0)).toEqual([number]);
    expect(cluster.node(number).failures).toMatchObject([{ code: 'DATA_CORRUPT' }]);
    expect(cluster.node(number).quarantined).toEqual([
      expect.stringContaining('older than what the node had acknowledged'),
    ]);
    expect(cluster.restart(number).saved).toEqual([]);
  });

  test.each(['a wrong byte', 'a missing file', 'a file that is cut off'])(
    'a journal with %s names no incarnation',
    async (fault) => {
      const cluster = await clusterWith('always');
      cluster.diskRules.fileBytes = 4_000;
      for (const letter of 'abcdefgh') await cluster.execute(1, write(letter.repeat(3_000)));
      const folder = new ValueFiles(cluster.node(1).values);
      const file = folder.journal.get(2) ?? expect.unreachable('there are several files');
      if (fault === 'a missing file') folder.journal.delete(2);
      else folder.journal.set(2, fault === 'a wrong byte' ? file.with(100, 0) : file.slice(0, -8));
      expect(cluster.restart(1, folder).saved).toEqual([]);
    },
  );
});

describe('with everysec', () => {
  test('a write is answered when all members have written it, and survives the crash of all', async () => {
    const cluster = await clusterWith('everysec');
    cluster.writeMs = 20;
    expect(await cluster.execute(1, write('slow'), 15)).toBeUndefined();
    await cluster.scheduler.advance(100);
    cluster.writeMs = 1;
    expect(await cluster.execute(1, write('kept'), 4)).toMatchObject({ applied: true });
    expect(cluster.node(4).values.unflushed).not.toEqual([]);
    await killAll(cluster);
    expect(cluster.nodes.flatMap(({ saved }) => saved.map(({ isPartial }) => isPartial))).toEqual(ALL.map(() => false));
    expect(await valueOf(cluster)).toBe('kept');
  });

  test('a journal with a gap is not whole, even in the same page cache', async () => {
    const cluster = await clusterWith('everysec');
    for (const value of ['one', 'two']) await cluster.execute(1, write(value), 4);
    const { values } = cluster.node(1);
    const { file, offset } = values.unflushed[0] ?? expect.unreachable('the writes are not flushed');
    values.write(file, offset, new Uint8Array(16));
    expect(cluster.restart(1, values).saved).toMatchObject([{ isPartial: true }]);
  });

  test('what a failed flush has dropped is written again', async () => {
    const cluster = await clusterWith('everysec');
    const { disk, reports } = cluster.node(1);
    disk.failsFlushes = true;
    expect(await cluster.execute(1, write('kept'), 1_500)).toMatchObject({ applied: true });
    expect(reports.at(-1)?.leaving).toBe(true);
    disk.failsFlushes = false;
    await cluster.scheduler.advance(2_000);
    expect(reports.at(-1)?.leaving).toBe(false);
    await cutPower(cluster, 'undo');
    expect(await valueOf(cluster)).toBe('kept');
  });

  test('beside a node of the previous release, every write is flushed before it is answered', async () => {
    const cluster = await clusterWith('everysec', 16);
    expect(await cluster.execute(1, write('kept'), 10)).toMatchObject({ applied: true });
    await cutPower(cluster, 'resume');
    expect([cluster.node(1).saved[0]?.isPartial, await valueOf(cluster)]).toEqual([false, 'kept']);
  });

  test('a power failure loses at most the last second, and no version is reused', async () => {
    const cluster = await clusterWith('everysec');
    await cluster.execute(1, write('flushed'), 1_000 + 2 * cluster.flushMs);
    const undone = versionOf(await cluster.execute(1, write('undone'), 4));
    await cutPower(cluster, 'undo');
    expect(cluster.node(1).saved).toMatchObject([{ isPartial: true }]);
    expect(await valueOf(cluster)).toBe('flushed');
    expect(versionOf(await cluster.execute(1, write('next')))).toBeGreaterThan(undone);
  });

  test('a flush of all keys is answered when it is on all disks, without waiting for the interval', async () => {
    const cluster = await clusterWith('everysec');
    await cluster.execute(1, write('flushed'), 1_100);
    let answeredAtMs = 0;
    const onAnswer = (outcome: Outcome): void => {
      if (!(outcome instanceof DcacheError)) answeredAtMs = cluster.scheduler.nowMs();
    };
    cluster.node(1).side.ask({ type: 'flush' }, 5_000, false, { onReply: onAnswer, onFailure: onAnswer });
    for (let waitedMs = 0; answeredAtMs === 0 && waitedMs < 50; waitedMs++) await cluster.scheduler.advance(1);
    await cutPower(cluster, 'undo');
    expect(answeredAtMs).toBeGreaterThan(0);
    expect(await cluster.execute(1, { type: 'get', key: KEY })).toMatchObject({ value: null });
  });

  test('an image replaces the old one only when all members have flushed up to it', async () => {
    const cluster = await clusterWith('everysec');
    const { diskRules } = cluster;
    Object.assign(diskRules, { flushIntervalMs: 60_000, frameBytes: Infinity });
    await cluster.execute(1, write('a'));
    // Only n4 writes an image, and flushes for it.
    Object.assign(cluster.node(4).side.checkpoints?.of(0) ?? {}, { isIncomplete: true });
    await cluster.scheduler.advance(2_000);
    expect(cluster.node(4).values.images.size).toBe(0);
    await cluster.scheduler.advance(60_000);
    expect(cluster.node(4).values.images.size).toBe(1);
  });

  test('a node with a full disk acknowledges nothing, keeps its journal, and resumes when space is free', async () => {
    const cluster = await clusterWith('everysec');
    const { disk, side, reports } = cluster.node(4);
    disk.isFull = true;
    expect(await cluster.execute(1, write('under way'), 1_600)).toBeUndefined();
    expect([reports.at(-1)?.leaving, side.checkpoints?.failure]).toEqual([true, expect.stringContaining('ENOSPC')]);
    disk.isFull = false;
    await cluster.scheduler.advance(1_500);
    expect(side.checkpoints).toMatchObject({ failure: undefined, unsavedGroups: 0 });
    await killAll(cluster);
    expect(await valueOf(cluster)).toBe('under way');
  });
});

test('changing the setting to always under load saves the data, and changing it back deletes the files', async () => {
  const cluster = await clusterWith('stop');
  const unsaved = (): (number | undefined)[] => cluster.nodes.map(({ side }) => side.checkpoints?.unsavedGroups);
  await fill(cluster, 'a');
  cluster.persist = 'always';
  expect(unsaved()).toEqual([1, 1, 1, 1, 1]);
  await fill(cluster, 'b');
  await cluster.scheduler.advance(2_000);
  expect(unsaved()).toEqual([0, 0, 0, 0, 0]);
  await cutPower(cluster, 'resume');
  expect(await valueOf(cluster, KEYS.at(-1))).toBe('b'.repeat(3_000));
  cluster.persist = 'stop';
  await fill(cluster, 'c');
  await cluster.scheduler.advance(2_000);
  expect(cluster.nodes.map(({ values }) => values.images.size + values.journal.size)).toEqual([0, 0, 0, 0, 0]);
});

/** Shuts a node down gracefully, as the real process does. */
async function shutDown(cluster: VirtualNodes, number: number): Promise<void> {
  const { side, disk, values } = cluster.node(number);
  cluster.kill(number);
  const { others = [], closed } = side.checkpoints?.finish(side.exportImages()) ?? {};
  disk.completeAll();
  await closed;
  for (const image of others) values.images.set(image.group, fileOf(image));
}

describe.each(['always', 'everysec'] as const)('a start with %s after a shutdown', (persist) => {
  test('keeps the shutdown images as the base of the journal, and is ready when that is flushed', async () => {
    const cluster = await clusterWith('stop');
    await cluster.execute(1, write('old', KEYS[1]));
    for (const number of ALL) await shutDown(cluster, number);
    const image = cluster.node(1).values.images.get(0);
    Object.assign(cluster, { persist, flushMs: 100 });
    await cutPower(cluster, 'resume');
    const { side, reports, values } = cluster.node(1);
    expect([side.notReady, reports.at(-1)?.adopting]).toEqual([expect.stringContaining('does not cover'), [0]]);
    await cluster.scheduler.advance(1_000);
    expect([side.notReady, reports.at(-1)?.adopting, side.checkpoints?.unsavedGroups]).toEqual([undefined, [], 0]);
    expect(values.images.get(0)).toBe(image);
    await cluster.execute(1, write('new'), persist === 'always' ? 250 : 1_500);
    await cutPower(cluster, persist === 'always' ? 'resume' : 'undo');
    await cluster.scheduler.advance(1_000);
    expect([await valueOf(cluster, KEYS[1]), await valueOf(cluster)]).toEqual(['old', 'new']);
  });

  test('loses nothing to a shutdown while a change to stop removes the journal', async () => {
    const cluster = await clusterWith(persist);
    await cluster.execute(1, write('kept'));
    Object.assign(cluster, { persist: 'stop', flushMs: 800 });
    await cluster.scheduler.advance(600);
    for (const number of ALL) await shutDown(cluster, number);
    expect(cluster.node(1).values.journal.size).toBe(0);
    await cutPower(cluster, 'resume');
    expect(await valueOf(cluster)).toBe('kept');
  });
});

describe('a disk that hangs', () => {
  test('makes its node report it and ask to leave before a link times out, and holds writes for the next primary', async () => {
    const cluster = await clusterWith('always');
    const { disk, reports, side } = cluster.node(1);
    disk.isHung = true;
    expect(await cluster.execute(1, write('under way'), 900)).toBeUndefined();
    expect(reports.at(-1)?.leaving).toBe(false);
    await cluster.scheduler.advance(300);
    expect(reports.at(-1)).toMatchObject({ leaving: true, keepsCopy: false });
    expect(side.notReady).toBe('the disk of n1 hangs: a flush has not completed within 1000 ms');
    expect(await cluster.execute(1, write('held back'), 3_500)).toMatchObject({ code: 'DISK_FULL' });
    disk.isHung = false;
    await cluster.scheduler.advance(500);
    expect([reports.at(-1)?.leaving, side.notReady, await valueOf(cluster)]).toEqual([false, undefined, 'under way']);
  });

  test('keeps its node out for as long as every flush is too slow', async () => {
    const cluster = await clusterWith('always');
    const { reports } = cluster.node(1);
    cluster.flushMs = 2_000;
    await cluster.execute(1, write('slow'), 1_500);
    const since = reports.length - 1;
    await cluster.scheduler.advance(10_000);
    expect(reports.slice(since).filter(({ leaving }) => !leaving)).toEqual([]);
  });

  test('makes its node ask to leave with everysec too, before the clients time out', async () => {
    const cluster = await clusterWith('everysec');
    const { disk, reports, side } = cluster.node(4);
    disk.isHung = true;
    expect(await cluster.execute(1, write('one'), 1_800)).toBeUndefined();
    expect(reports.at(-1)?.leaving).toBe(false);
    await cluster.scheduler.advance(500);
    expect([reports.at(-1)?.leaving, side.notReady]).toEqual([true, expect.stringContaining('a write has not')]);
    disk.isHung = false;
    await cluster.scheduler.advance(1_500);
    expect([reports.at(-1)?.leaving, await valueOf(cluster)]).toEqual([false, 'one']);
  });

  test('has a longer timeout for flushes with everysec, which acknowledges writes meanwhile', async () => {
    const cluster = await clusterWith('everysec');
    const { reports } = cluster.node(4);
    cluster.flushMs = 60_000;
    expect(await cluster.execute(1, write('one'), 4_000)).toMatchObject({ applied: true });
    expect(reports.at(-1)?.leaving).toBe(false);
    await cluster.scheduler.advance(3_000);
    expect(reports.at(-1)?.leaving).toBe(true);
  });
});

test('preallocated journal space counts towards the journal size limit', async () => {
  const cluster = await clusterWith('always');
  Object.assign(cluster.diskRules, { preallocatedBytes: 1_000_000, minJournalBytes: 3_500_000 });
  for (let start = 0; start < 8; start++) {
    await cutPower(cluster, 'resume');
    await cluster.scheduler.advance(1_000);
  }
  expect(cluster.node(1).values.journal.size).toBeLessThanOrEqual(4);
});

test('a node that hands over keeps its state for its image, and nothing is committed until the map forgets it', async () => {
  const cluster = await clusterWith('stop');
  await cluster.execute(1, write('old'));
  const member = cluster.node(5).self;
  const departed = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member, keepsCopy: true }]);
  await cluster.updateMap(11, departed);
  expect(await valueOf(cluster)).toBe('old');
  expect(await cluster.execute(1, write('new'), 5)).toBeUndefined();
  expect(cluster.node(1).reports.at(-1)?.commitsWaiting).toEqual([0]);
  await shutDown(cluster, 5);
  expect(cluster.restart(5).saved).toMatchObject([{ incarnation: member.incarnation, isPartial: false }]);
  await cluster.updateMap(12, applyAll(departed, [{ type: 'forget-former', group: 0, epoch: 2, members: [member] }]));
  expect(await valueOf(cluster)).toBe('new');
});
