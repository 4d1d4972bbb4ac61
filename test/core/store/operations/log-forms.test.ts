/**
 * Pins the encoding of every form of write in the Raft mode log. These bytes exist on disks, so lines may be added here
 * but never changed.
 */
import { expect, test } from 'vitest';
import { ByteReader } from '../../../../src/base/byte-reader.js';
import { ByteWriter } from '../../../../src/base/byte-writer.js';
import { decodeWrite, encodeWrite } from '../../../../src/core/store/operations/commands.js';
import { ALWAYS, NO_EXPIRY, type KeyRequest, type WriteRequest } from '../../../../src/protocol/requests.js';

const key = Uint8Array.of(0x61);
const value = Uint8Array.of(0x62, 0x63);
const seen = { key, version: 5, expiresAtMs: null };
const inTransaction = (...requests: KeyRequest[]): WriteRequest => ({
  type: 'transaction',
  key,
  unchanged: [],
  requests,
});

test.each<[string, WriteRequest, string]>([
  ['set', { type: 'set', key, value, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false }, '010161026263000000'],
  [
    'set with all that it can say',
    {
      type: 'set',
      key,
      value,
      returnOld: true,
      lifetime: { type: 'until', atMs: 300 },
      condition: { type: 'version', version: 7 },
    },
    '0101610262630103ac020307',
  ],
  [
    'set of a packed value',
    { type: 'set', key, value, isCompressed: true, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false },
    '110161026263000000',
  ],
  [
    'set of a document',
    { type: 'set', key, value, as: 'json', keepsType: true, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false },
    '010161026263060000',
  ],
  ['get of a document', inTransaction({ type: 'get', key, as: 'json' }), '0e00010f016102'],
  ['delete', { type: 'delete', key, condition: { type: 'present' } }, '02016102'],
  ['delete that answers the value', { type: 'delete', key, condition: ALWAYS, returnOld: true }, '0a016100'],
  ['expire', { type: 'expire', key, lifetime: { type: 'ttl', ttlMs: 9 } }, '0301610209'],
  [
    'expire on conditions',
    { type: 'expire', key, lifetime: NO_EXPIRY, conditions: ['none', 'shorter'], returnValue: true },
    '0b01610001020003',
  ],
  ['increment', { type: 'increment', key, delta: -2n }, '040161feffffffffffffff'],
  ['add', { type: 'add', key, delta: '0.5' }, '0c016103302e35'],
  ['append', { type: 'append', key, value }, '050161026263'],
  ['overwrite', { type: 'overwrite', key, offset: 3, value }, '0d016103026263'],
  ['flush', { type: 'flush' }, '06'],
  ['flush of a database, from a cursor on', { type: 'flush', database: 3, fromTag: -5 }, '1e03fbffffff'],
  [
    'flush of listed tags',
    { type: 'flush', database: 3, listed: { tags: [-5], nextTag: 7 } },
    '2b0301fbffffff0107000000',
  ],
  ['last flush of listed tags', { type: 'flush', database: 3, listed: { tags: [], nextTag: undefined } }, '2b030000'],
  [
    'transaction',
    { type: 'transaction', key, unchanged: [seen], requests: [{ type: 'inspect', key }] },
    '0e010161050001100161',
  ],
  ['get in a transaction', inTransaction({ type: 'get', key }), '0e00010f016100'],
  [
    'get of a part in a transaction',
    inTransaction({ type: 'get', key, range: { first: 0, last: -1 } }),
    '0e00010f0161010000000000000000ffffffffffffffff',
  ],
  [
    'set of fields of a hash',
    { type: 'change-hash', key, change: { type: 'set', fields: [{ name: key, value }] } },
    '13016101010161026263',
  ],
  [
    'set of a new field',
    { type: 'change-hash', key, change: { type: 'set', fields: [{ name: key, value }], onlyNew: true } },
    '13016102010161026263',
  ],
  [
    'edit of a list',
    { type: 'change-hash', key, change: { type: 'edit', fields: [{ name: key, value }], names: [key], of: 'list' } },
    '1301611306010161026263010161',
  ],
  ['new name of a hash', { type: 'change-hash', key, change: { type: 'rename', from: value } }, '13016107026263'],
  [
    'what a long script has done',
    { type: 'transaction', key, unchanged: [], requests: [{ type: 'inspect', key }], atIndex: 7 },
    '1507000001100161',
  ],
  [
    'what a long script has done, with keys that it deletes',
    {
      type: 'transaction',
      key,
      unchanged: [],
      requests: [{ type: 'inspect', key }],
      atIndex: 7,
      lastDeletes: Uint8Array.of(1, 0x62),
    },
    '15070201620001100161',
  ],
  ['removal of fields', { type: 'change-hash', key, change: { type: 'remove', names: [key] } }, '13016103010161'],
  [
    'increment in a field',
    { type: 'change-hash', key, change: { type: 'increment', name: key, delta: 2n } },
    '130161040161' + '0200000000000000',
  ],
  [
    'sum in a field',
    { type: 'change-hash', key, change: { type: 'add', name: key, delta: '0.5' } },
    '13016105016103302e35',
  ],
  [
    'what a transaction asks of a hash',
    inTransaction(
      { type: 'get', key, hash: { type: 'fields', names: [key] } },
      { type: 'get', key, hash: { type: 'all' } },
      { type: 'get', key, hash: { type: 'any' } },
      { type: 'get', key, hash: { type: 'page', from: 5, limit: 9 } },
    ),
    '0e0004' + '14016101010161' + '14016102' + '14016104' + '140161030509',
  ],
])('%s', (_, write, hex) => {
  const writer = new ByteWriter(64);
  encodeWrite(writer, write);
  const bytes = writer.finish();
  expect(Buffer.from(bytes).toString('hex')).toBe(hex);
  expect(decodeWrite(new ByteReader(bytes))).toEqual(write);
});
