/**
 * Tests what the Raft mode leader logs so that values are recompressed with the open dictionary and the other
 * dictionaries can be dropped.
 */
import { beforeEach, expect, test } from 'vitest';
import { CompressedWrites } from '../../../src/actors/compression/compressed-writes.js';
import { LoggedRecompression } from '../../../src/actors/compression/logged-recompression.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import {
  applyDictionaryCommand,
  NO_DICTIONARIES,
  type Dictionaries,
  type DictionaryCommand,
} from '../../../src/core/cluster/dictionaries/dictionaries.js';
import type { ValueCompressor } from '../../../src/core/compression/value-compressor.js';
import type { LoggedWrite } from '../../../src/core/store/log/logged-writes.js';
import { ALWAYS, NO_EXPIRY } from '../../../src/protocol/requests.js';
import type { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { newCompressor, recompressionFor } from '../../support/compression.js';
import { newestStore } from '../../support/newest-formats.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const VALUE = bytes('{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/","sameSite":"lax"}}');

let scheduler: VirtualScheduler;
let compressor: ValueCompressor;
let store: SegmentKvStore;
let writes: CompressedWrites;
let recompression: LoggedRecompression;
let dictionaries: Dictionaries;
let proposed: DictionaryCommand[];

beforeEach(() => {
  scheduler = new VirtualScheduler();
  compressor = newCompressor();
  store = newestStore({ compressor });
  const rules = { isOn: true, exceptPrefixes: [bytes('csrf:')] };
  writes = new CompressedWrites({ compressor, rules, maxBytes: 1_000, metrics: NULL_METRICS });
  dictionaries = NO_DICTIONARIES;
  proposed = [];
  recompression = new LoggedRecompression({
    scheduler,
    newRecompression: () =>
      recompressionFor(compressor, { isImmediate: false, isWantedFor: (key) => writes.isWantedFor(key) }),
    store: () => store.segmentStore,
    dictionaries: () => dictionaries,
    propose: (command) => proposed.push(command),
  });
});

/** A pass begins in one call, and advances once its job has had a step. */
async function next(): Promise<readonly LoggedWrite[] | undefined> {
  const logged = recompression.next(scheduler.nowMs());
  await scheduler.advance(1_000);
  return logged ?? recompression.next(scheduler.nowMs());
}

function open(number: number): void {
  dictionaries = applyDictionaryCommand(dictionaries, {
    type: 'open-dictionary',
    number,
    bytes: VALUE,
    isZstandard: true,
  });
  compressor.take(dictionaries.list, dictionaries.open);
  store.setDictionaries(number, new Set(dictionaries.list.map((known) => known.number)));
}

function put(key: string): void {
  const set = { key: bytes(key), value: VALUE, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
  store.apply(writes.of({ type: 'set', ...set }));
}

/** Runs until there is nothing more to log, and returns the logged keys. */
async function rewriteAll(): Promise<readonly string[]> {
  const keys: string[] = [];
  for (let logged = await next(); logged !== undefined && logged.length > 0; logged = await next()) {
    for (const write of logged) {
      store.apply(write);
      if (write.type === 'rewrite') keys.push(new TextDecoder().decode(write.key));
    }
  }
  return keys;
}

test('values that predate the dictionary are compressed, except for excluded keys', async () => {
  expect(await rewriteAll()).toEqual([]);
  put('a');
  put('csrf:1');
  open(1);
  expect(await rewriteAll()).toEqual(['a']);
});

test('a dictionary is dropped once all values are compressed with the next one', async () => {
  open(1);
  put('a');
  expect(await rewriteAll()).toEqual([]);
  open(2);
  expect(await rewriteAll()).toEqual(['a']);
  expect(proposed).toEqual([]);
  for (let iterations = 0; iterations < 3 && proposed.length === 0; iterations++)
    expect(await rewriteAll()).toEqual([]);
  expect(proposed).toEqual([{ type: 'drop-dictionary', number: 1 }]);
});

test('dropping a dictionary logs an entry that marks when the drop is applied', async () => {
  open(1);
  put('a');
  open(2);
  await rewriteAll();
  let logged = await next();
  while (proposed.length === 0) logged = await next();
  expect(logged).toEqual([]);
  dictionaries = applyDictionaryCommand(dictionaries, { type: 'drop-dictionary', number: 1 });
  expect(await next()).toBeUndefined();
});
