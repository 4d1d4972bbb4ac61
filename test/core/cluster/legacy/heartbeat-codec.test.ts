import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Incarnation } from '../../../../src/base/ids.js';
import {
  decodeHeartbeat,
  decodeHeartbeatReply,
  encodeHeartbeat,
  encodeHeartbeatReply,
} from '../../../../src/core/cluster/legacy/heartbeat-codec.js';
import { EMPTY_REPORT } from '../../../../src/core/cluster/leases/heartbeat.js';
import { describeFormat } from '../describe-format.js';
import { node, someHeartbeat, someHeartbeatReply } from '../some-maps.js';

describeFormat('a heartbeat', { arbitrary: someHeartbeat, encode: encodeHeartbeat, decode: decodeHeartbeat });
describeFormat('a reply', {
  arbitrary: someHeartbeatReply,
  encode: encodeHeartbeatReply,
  decode: decodeHeartbeatReply,
});

test('the age of an unacknowledged Append is rounded up', () => {
  const unacknowledged = [{ nodeId: node(2), ageMs: 1500.2 }];
  const heartbeat = {
    ...EMPTY_REPORT,
    unacknowledged,
    nodeId: node(1),
    incarnation: 7 as Incarnation,
    zone: '',
    sequence: 1,
    answeredIn: 0,
  };
  expect(decodeHeartbeat(encodeHeartbeat(heartbeat)).unacknowledged[0]?.ageMs).toBe(1501);
});

test('release 0.1.0, which does not support exceptions, gets no grant while there are any', () => {
  fc.assert(
    fc.property(someHeartbeatReply, (reply) => {
      const reported = decodeHeartbeatReply(encodeHeartbeatReply({ ...reply, leaseMs: 500, exceptGroups: [3] }));
      expect(reported).toMatchObject({ leaseMs: 0, exceptGroups: [] });
    }),
  );
});
