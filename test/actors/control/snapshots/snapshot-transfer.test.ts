import { expect, test } from 'vitest';
import { encodeDescription } from '../../../../src/actors/control/snapshots/snapshot-description.js';
import { SnapshotTransfer } from '../../../../src/actors/control/snapshots/snapshot-transfer.js';
import { snapshotName, type SnapshotFiles } from '../../../../src/actors/snapshots/snapshot-files.js';
import { NULL_LOGGER } from '../../../../src/base/log.js';
import { NO_DICTIONARIES } from '../../../../src/core/cluster/dictionaries/dictionaries.js';
import { EMPTY_MAP } from '../../../../src/core/cluster/map/cluster-map.js';
import { NO_MEMBERS } from '../../../../src/core/cluster/membership/members.js';
import { NO_USERS } from '../../../../src/core/cluster/users/users.js';
import type { SnapshotMessage } from '../../../../src/core/raft/messages.js';
import { EMPTY_CONF_STATE } from '../../../../src/core/raft/types.js';

const PIECES = [new Uint8Array(1_000), new Uint8Array(3_000)];
const file = { name: snapshotName(12, 3, 7), bytes: 4_000, checksum: 7 };
const message: SnapshotMessage = {
  type: 'snapshot',
  from: 1,
  to: 2,
  term: 3,
  snapshot: {
    metadata: { index: 12, term: 3, confState: EMPTY_CONF_STATE },
    data: encodeDescription({
      file,
      members: NO_MEMBERS,
      map: EMPTY_MAP,
      users: NO_USERS,
      dictionaries: NO_DICTIONARIES,
    }),
  },
};

const unused = (): never => {
  throw new Error('nothing is received here');
};
const files: SnapshotFiles = {
  create: unused,
  removeUpTo: unused,
  read: async function* () {
    for (const piece of PIECES) yield await Promise.resolve(piece);
  },
};

test.each([true, false])('reports the progress of a snapshot until its transfer ends (%s)', async (arrives) => {
  let nowMs = 0;
  const seen: unknown[] = [];
  const sent: unknown[] = [];
  const traffic: SnapshotTransfer = new SnapshotTransfer({
    transport: {
      sendSnapshot: async (_, pieces) => {
        for await (const piece of pieces) {
          nowMs += piece.length;
          seen.push(traffic.sending);
        }
        seen.push(traffic.sending);
        if (!arrives) throw new Error('the connection broke');
      },
    },
    files,
    logger: NULL_LOGGER,
    nowMs: () => nowMs,
    onArrived: unused,
    onSent: (raftId, succeeded) => sent.push([raftId, succeeded]),
  });
  await traffic.send(message);
  const at = (doneBytes: number, bytesPerSecond: number) => [
    { raftId: 2, totalBytes: 4_000, doneBytes, bytesPerSecond },
  ];
  expect(seen).toEqual([at(0, 0), at(1_000, 250), at(4_000, 1_000)]);
  expect([traffic.sending, sent]).toEqual([[], [[2, arrives]]]);
});
