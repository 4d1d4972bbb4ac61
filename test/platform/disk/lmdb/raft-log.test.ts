import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type OpenLog, openRaftLog } from '../../../../src/platform/disk/lmdb/open-log.js';
import { describeRaftLog } from '../../../core/raft/raft-log-contract.js';

/** Small enough that most reads of these tests go to the disk, large enough that some do not. */
const SMALL_TAIL_BYTES = 60;

for (const [name, maxTailBytes, journalBytes] of [
  ['the log on lmdb, all of it in memory', 1_000_000, 1_000_000],
  ['the log on lmdb, little of it in memory', SMALL_TAIL_BYTES, 1_000_000],
  ['the log on lmdb, with a journal that is often full', SMALL_TAIL_BYTES, 300],
  ['the log on lmdb, with a journal that nothing fits into', SMALL_TAIL_BYTES, 0],
] as const) {
  describeRaftLog(name, () => {
    const folder = mkdtempSync(join(tmpdir(), 'dcache-log-'));
    let open: OpenLog | undefined;
    return {
      open: async () => {
        open = await openRaftLog({ folder, maxTailBytes, journalBytes });
        return open.log;
      },
      close: async () => open?.close(),
      destroy: () => Promise.resolve(rmSync(folder, { recursive: true, force: true })),
    };
  });
}
