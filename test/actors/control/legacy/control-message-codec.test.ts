import fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  decodeControlMessage,
  encodeControlMessage,
} from '../../../../src/actors/control/legacy/control-message-codec.js';
import { MalformedBytes } from '../../../../src/base/byte-reader.js';
import { EMPTY_REPORT } from '../../../../src/core/cluster/leases/heartbeat.js';
import { incarnationOf } from '../../../core/cluster/some-maps.js';

const heartbeat = {
  ...EMPTY_REPORT,
  ...incarnationOf(1),
  zone: '',
  sequence: 3,
  answeredIn: 2,
  letGo: [{ group: 1, epoch: 2 }],
};
const reply = {
  incarnation: incarnationOf(1).incarnation,
  sequence: 3,
  term: 2,
  leaseMs: 500,
  exceptGroups: [],
  mapIndex: 9,
  letGo: [],
  handOver: [],
  leaveRefused: false,
  unreachable: [],
  awaitingRoom: [],
  troubles: [],
};

test('heartbeats and replies round-trip', () => {
  for (const message of [
    { type: 'heartbeat', heartbeat },
    { type: 'heartbeat-reply', reply },
  ] as const) {
    expect(decodeControlMessage(encodeControlMessage(message))).toEqual(message);
  }
});

test('any other bytes are rejected', () => {
  expect(() => decodeControlMessage(new Uint8Array(0))).toThrow('control message of unknown kind undefined');
  expect(() => decodeControlMessage(Uint8Array.of(9, 1))).toThrow('control message of unknown kind 9');
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
      try {
        decodeControlMessage(bytes);
      } catch (error) {
        expect(error).toBeInstanceOf(MalformedBytes);
      }
    }),
  );
});
