/**
 * Tests what the Raft mode leader logs so that values are recompressed with the open dictionary and the other
 * dictionaries can be dropped.
 */
import { beforeEach, expect, test } from 'vitest';
import { CompressedWrites } from '../../../src/actors/compression/compressed-writes.js';
import { LoggedRecompression } from '../../../src/actors/compression/compression.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import {
  applyDictionaryCommand,
  NO_DICTIONARIES,
  type Dictionaries,
  type DictionaryCommand,
} from '../../../src/core/cluster/dictionaries/dictionaries.js';
import { ValueCompressor } from '../../../src/core/compression/value-compressor.js';
import { ALWAYS, NO_EXPIRY } from '../../../src/core/store/requests.js';
import { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { Recompression } from '../../../src/core/store/segments/recompression.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const VALUE = bytes('{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/","sameSite":"lax"}}');

let packer: ValueCompressor;
let store: SegmentKvStore;
let writes: CompressedWrites;
let repacking: LoggedRecompression;
let dictionaries: Dictionaries;
let proposed: DictionaryCommand[];

beforeEach(() => {
  packer = new ValueCompressor();
  store = new SegmentKvStore({ packer });
  const rules = { isOn: true, exceptPrefixes: [bytes('csrf:')] };
  writes = new CompressedWrites({ packer, rules, maxBytes: 1_000, metrics: NULL_METRICS });
  dictionaries = NO_DICTIONARIES;
  proposed = [];
  repacking = new LoggedRecompression({
    newRecompression: () => new Recompression(packer),
    writes,
    store: () => store.segmentStore,
    dictionaries: () => dictionaries,
    propose: (command) => proposed.push(command),
  });
});

function open(number: number): void {
  dictionaries = applyDictionaryCommand(dictionaries, { type: 'open-dictionary', number, bytes: VALUE });
  packer.take(dictionaries.list, dictionaries.open);
  store.setDictionaries(number, new Set(dictionaries.list.map((known) => known.number)));
}

function put(key: string): void {
  const set = { key: bytes(key), value: VALUE, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
  store.apply(writes.of({ type: 'set', ...set }));
}

/** Runs until there is nothing more to log, and returns the logged keys. */
function repackAll(): readonly string[] {
  const keys: string[] = [];
  for (let logged = repacking.next(); logged !== undefined && logged.length > 0; logged = repacking.next()) {
    for (const write of logged) {
      store.apply(write);
      if (write.type === 'repack') keys.push(new TextDecoder().decode(write.key));
    }
  }
  return keys;
}

test('values that predate the dictionary are compressed, except for excluded keys', () => {
  expect(repackAll()).toEqual([]);
  put('a');
  put('csrf:1');
  open(1);
  expect(repackAll()).toEqual(['a']);
});

test('a dictionary is dropped once all values are compressed with the next one', () => {
  open(1);
  put('a');
  expect(repackAll()).toEqual([]);
  open(2);
  expect(repackAll()).toEqual(['a']);
  expect(proposed).toEqual([]);
  for (let iterations = 0; iterations < 3 && proposed.length === 0; iterations++) expect(repackAll()).toEqual([]);
  expect(proposed).toEqual([{ type: 'drop-dictionary', number: 1 }]);
});

test('dropping a dictionary logs an entry that marks when the drop is applied', () => {
  open(1);
  put('a');
  open(2);
  repackAll();
  let logged = repacking.next();
  while (proposed.length === 0) logged = repacking.next();
  expect(logged).toEqual([]);
  dictionaries = applyDictionaryCommand(dictionaries, { type: 'drop-dictionary', number: 1 });
  expect(repacking.next()).toBeUndefined();
});
