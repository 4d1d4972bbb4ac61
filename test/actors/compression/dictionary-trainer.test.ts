import { beforeEach, expect, test, vi } from 'vitest';
import { DictionaryTrainer, type DictionaryTrainerDeps } from '../../../src/actors/compression/dictionary-trainer.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import {
  applyDictionaryCommand,
  NO_DICTIONARIES,
  type DictionaryCommand,
} from '../../../src/core/cluster/dictionaries/dictionaries.js';
import type { Trial, TrialJob } from '../../../src/core/compression/dictionary-trial.js';
import { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { bytes, smallStore } from '../../core/store/store-fixture.js';
import { noise } from '../../support/noise.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const TIMINGS = {
  checkIntervalMs: 10,
  retryMs: 100,
  renewMs: 1_000,
  changedMs: 20,
  minStoredBytes: 1_000,
  sampleBytes: 5_000,
};

let scheduler = new VirtualScheduler();
let dictionaries = NO_DICTIONARIES;
let commands: DictionaryCommand[] = [];
let jobs: TrialJob[] = [];
/** The results of the next trials. */
let trial: Omit<Trial, 'dictionary'>;
let isLeader = true;
const store = smallStore();

beforeEach(() => {
  [scheduler, dictionaries, commands, jobs, isLeader] = [new VirtualScheduler(), NO_DICTIONARIES, [], [], true];
  trial = { share: 0.4, presentShare: 1 };
  for (let i = 0; i < 60; i++) store.set(bytes(`k${i}`), bytes(`${i} `.repeat(30)), i + 1, 0);
});

function start(changed: Partial<DictionaryTrainerDeps> = {}): DictionaryTrainer {
  let seed = 0;
  const maker = new DictionaryTrainer({
    isOn: true,
    timings: TIMINGS,
    scheduler,
    logger: NULL_LOGGER,
    isLeader: () => isLeader,
    mayTrain: () => true,
    flushCount: () => 0,
    isExcluded: () => false,
    dictionaries: () => dictionaries,
    stores: () => [store],
    random: () => (seed = (seed + 0.617) % 1),
    tryDictionary: (job) => {
      jobs.push(job);
      return Promise.resolve({ ...trial, dictionary: Uint8Array.of(1, 2) });
    },
    propose: (command) => {
      commands.push(command);
      dictionaries = applyDictionaryCommand(dictionaries, command);
    },
    ...changed,
  });
  maker.start();
  return maker;
}

test('a dictionary is trained on local values and proposed', async () => {
  start();
  await scheduler.advance(15);
  expect(jobs).toHaveLength(1);
  expect(jobs[0]!.samples.length).toBeGreaterThan(30);
  for (const { bytes: value } of jobs[0]!.samples) expect(new TextDecoder().decode(value)).toMatch(/^(\d+ )\1{29}$/);
  expect(commands).toEqual([{ type: 'open-dictionary', number: 1, bytes: Uint8Array.of(1, 2), isZstandard: true }]);
});

test('a new dictionary is proposed later if it saves a tenth more', async () => {
  start();
  await scheduler.advance(900);
  expect(jobs).toHaveLength(1);
  trial = { share: 0.38, presentShare: 0.4 };
  await scheduler.advance(200);
  expect(jobs[1]?.present).toEqual(Uint8Array.of(1, 2));
  expect(commands).toHaveLength(1);
  trial = { share: 0.3, presentShare: 0.4 };
  await scheduler.advance(200);
  expect(jobs.slice(0, 3).map(({ fruitlessShare }) => fruitlessShare)).toEqual([undefined, undefined, 0.4]);
  expect(commands[1]).toMatchObject({ type: 'open-dictionary', number: 2 });
});

test('retraining follows soon after many writes, and backs off after trials without gain', async () => {
  trial = { share: 1, presentShare: 1 };
  start({ timings: { ...TIMINGS, retryMs: 10_000 } });
  await scheduler.advance(100);
  expect(jobs).toHaveLength(1);
  let version = 100;
  const changeAll = (): void => {
    for (let i = 0; i < 60; i++) store.set(bytes(`k${i}`), bytes(`${version} `.repeat(30)), version++, 0);
  };
  changeAll();
  await scheduler.advance(15);
  expect(jobs).toHaveLength(2);
  changeAll();
  await scheduler.advance(15);
  expect(jobs).toHaveLength(2);
  await scheduler.advance(30);
  expect(jobs).toHaveLength(3);
});

test('retraining also follows when the data has grown by a third, even within few segments', async () => {
  const growing = new SegmentStore({ hash: store.partition.hash });
  const fill = (from: number, to: number): void => {
    for (let i = from; i < to; i++) growing.set(bytes(`k${i}`), new Uint8Array(1_000), i + 1, 0);
  };
  trial = { share: 1, presentShare: 1 };
  fill(0, 800);
  start({ timings: { ...TIMINGS, retryMs: 10_000 }, stores: () => [growing] });
  await scheduler.advance(100);
  fill(800, 1_070);
  await scheduler.advance(15);
  expect(jobs).toHaveLength(2);
});

test('only the leader trains, and only if a dictionary saves memory', async () => {
  isLeader = false;
  start();
  start({ isLeader: () => true, stores: () => [smallStore()] });
  await scheduler.advance(500);
  expect(jobs).toHaveLength(0);
});

test('a leader with compression off closes the dictionary, so that no node keeps using it', async () => {
  dictionaries = applyDictionaryCommand(dictionaries, {
    type: 'open-dictionary',
    number: 1,
    bytes: Uint8Array.of(1),
    isZstandard: true,
  });
  start({ isOn: false });
  await scheduler.advance(50);
  expect(commands).toEqual([{ type: 'close-dictionary', number: 1 }]);
});

test('a failed trial leaves values uncompressed, and is repeated', async () => {
  start({ tryDictionary: () => Promise.reject(new Error('the thread died')) });
  await scheduler.advance(50);
  expect(commands).toEqual([]);
  start();
  await scheduler.advance(50);
  expect(commands).toHaveLength(1);
});

test('incompressible and excluded values start no trial', async () => {
  const random = smallStore();
  for (let i = 0; i < 60; i++) random.set(bytes(`k${i}`), noise(i, 300), i + 1, 0);
  start({ stores: () => [random] });
  start({ isExcluded: () => true });
  await scheduler.advance(50);
  expect(jobs).toEqual([]);
});

test('an LZ4 dictionary is replaced, but only once all nodes read Zstandard', async () => {
  dictionaries = applyDictionaryCommand(dictionaries, {
    type: 'open-dictionary',
    number: 1,
    bytes: Uint8Array.of(1),
    isZstandard: false,
  });
  let mayTrain = false;
  start({ mayTrain: () => mayTrain });
  await scheduler.advance(50);
  expect(jobs).toEqual([]);
  mayTrain = true;
  await scheduler.advance(15);
  expect(jobs).toMatchObject([{ present: undefined }]);
  expect(dictionaries.open).toBe(2);
});

test('a flush retires the dictionaries, and training starts over at once (I70)', async () => {
  let flushCount = 0;
  start({ flushCount: () => flushCount });
  await scheduler.advance(15);
  flushCount++;
  await scheduler.advance(10);
  expect(dictionaries).toMatchObject({ open: 0, retiredBelow: 2 });
  await scheduler.advance(10);
  expect(dictionaries).toMatchObject({ open: 2, retiredBelow: 2 });
});

test('a dictionary whose samples were flushed during its trial is not proposed (I70)', async () => {
  let flushCount = 0;
  const tryDictionary = (): Promise<Trial> => {
    flushCount++;
    return Promise.resolve({ ...trial, dictionary: Uint8Array.of(1) });
  };
  start({ flushCount: () => flushCount, tryDictionary });
  await scheduler.advance(15);
  expect([flushCount, commands]).toEqual([1, []]);
});

test('a leader without values trains on those of a follower that asks, although another node fails (I81)', async () => {
  const leader = start({ stores: () => [] });
  const follower = start({ isLeader: () => false, stores: () => [smallStore(), store] });
  let requests = 0;
  leader.peers = follower.peers = {
    samplers: () => [(maxBytes) => Promise.resolve(follower.sample(maxBytes)), () => Promise.reject(new Error('down'))],
    requestTrial: () =>
      ++requests === 1 ? Promise.reject(new Error('lost')) : Promise.resolve(leader.onTrialRequested()),
  };
  await scheduler.advance(500);
  expect([requests, jobs.length, dictionaries.open]).toEqual([2, 1, 1]);
  expect(jobs[0]!.samples.length).toBeGreaterThan(30);
});

test('an import after a flush gets a dictionary that is not retired, without its excluded keys (I78)', async () => {
  const trainer = start({ stores: () => [], flushCount: () => 1, isExcluded: (key) => key.length > 1 });
  await trainer.trainFor(['a', 'secret'].map((key) => ({ key: bytes(key), bytes: bytes(key) })));
  await scheduler.advance(50);
  expect(jobs).toMatchObject([{ samples: [{ bytes: bytes('a') }] }]);
  expect(dictionaries).toMatchObject({ open: 1, retiredBelow: 1 });
});

test('a retirement that stays pending is reported (I79)', async () => {
  let flushCount = 0;
  const warn = vi.fn();
  start({
    flushCount: () => flushCount,
    logger: { ...NULL_LOGGER, warn },
    timings: { ...TIMINGS, checkIntervalMs: 10_000, renewMs: 1e6 },
  });
  await scheduler.advance(15_000);
  flushCount++;
  await scheduler.advance(120_000);
  expect(warn.mock.calls).toEqual([[{ dictionaries: 1 }, expect.stringContaining('pending')]]);
});
