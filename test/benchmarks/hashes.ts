/**
 * `npm run bench -- hashes` measures the cost of hash fields in the store, compared with strings of the same bytes in
 * the same run. Names are 8 bytes long and values 100. The CPU time covers only the store, and excludes the node and
 * the network.
 */
import { Prng } from '../../src/base/prng.js';
import { median } from '../../src/bench/measure/statistics.js';
import { ALWAYS, NO_EXPIRY, type KvRequest, isWrite } from '../../src/protocol/requests.js';
import type { SegmentKvStore } from '../../src/core/store/segment-kv-store.js';
import { accountOf } from '../../src/core/store/segments/store-account.js';
import { newestStore } from '../support/newest-formats.js';
import { MACHINE_LINE } from './shared/command-line.js';

const MILLION = 1_000_000;
const VALUE = Buffer.alloc(100, 7);
const FIELDS_PER_REQUEST = 500;
const ROUNDS = 5;
const REQUESTS = 50_000;

const nameOf = (number: number): Buffer => Buffer.from(String(number).padStart(8, '0'));

function setString(number: number): KvRequest {
  return { type: 'set', key: nameOf(number), value: VALUE, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
}

function setFields(hash: number, from: number, count: number): KvRequest {
  const fields = Array.from({ length: count }, (_, i) => ({ name: nameOf(from + i), value: VALUE }));
  return { type: 'change-hash', key: nameOf(hash), change: { type: 'set', fields } };
}

function ask(store: SegmentKvStore, request: KvRequest): void {
  const reply = isWrite(request) ? store.apply(request) : store.read(request, 0);
  if (reply.type === 'rejected') throw new Error(reply.message);
}

function memoryOf(fieldsPerHash: number): Record<string, number | string> {
  const store = newestStore();
  for (let at = 0; at < MILLION; at += fieldsPerHash) {
    if (fieldsPerHash === 1) ask(store, setString(at));
    for (let from = 0; fieldsPerHash > 1 && from < fieldsPerHash; from += FIELDS_PER_REQUEST) {
      ask(store, setFields(at, from, Math.min(FIELDS_PER_REQUEST, fieldsPerHash - from)));
    }
  }
  const { totalBytes, liveBytes, indexBytes } = accountOf(store.segmentStore);
  const each = (bytes: number): number => Math.round((10 * bytes) / MILLION) / 10;
  return { 'bytes each': each(totalBytes), live: each(liveBytes), index: each(indexBytes) };
}

/** The microseconds per request in the median round. */
function timeOf(store: SegmentKvStore, requestOf: (number: number) => KvRequest, keyCount: number): number {
  const prng = new Prng(1);
  const times = Array.from({ length: ROUNDS }, () => {
    const requests = Array.from({ length: REQUESTS }, () => requestOf(prng.below(keyCount)));
    const start = process.cpuUsage();
    for (const request of requests) ask(store, request);
    const { user, system } = process.cpuUsage(start);
    return (user + system) / REQUESTS;
  });
  return Math.round(100 * median(times)) / 100;
}

function costOf(fields: number): Record<string, number | string> {
  const store = newestStore();
  const key = nameOf(0);
  for (let from = 0; from < fields; from += FIELDS_PER_REQUEST) {
    ask(store, setFields(0, from, Math.min(FIELDS_PER_REQUEST, fields - from)));
  }
  return {
    'set µs': timeOf(store, (number) => setFields(0, number, 1), fields),
    'get µs': timeOf(
      store,
      (number) => ({ type: 'get', key, hash: { type: 'fields', names: [nameOf(number)] } }),
      fields,
    ),
  };
}

function costOfStrings(): Record<string, number | string> {
  const store = newestStore();
  for (let number = 0; number < 10_000; number++) ask(store, setString(number));
  return {
    'set µs': timeOf(store, setString, 10_000),
    'get µs': timeOf(store, (number) => ({ type: 'get', key: nameOf(number) }), 10_000),
  };
}

console.log('A million values');
console.table({
  strings: memoryOf(1),
  'hashes of 10 fields': memoryOf(10),
  'hashes of 100 fields': memoryOf(100),
  'hashes of 10,000 fields': memoryOf(10_000),
});
console.log('One field of a hash');
costOf(100);
console.table({
  'a string among 10,000': costOfStrings(),
  ...Object.fromEntries([10, 100, 1_000, 10_000, 100_000].map((fields) => [`of ${fields} fields`, costOf(fields)])),
});
console.log(MACHINE_LINE);
