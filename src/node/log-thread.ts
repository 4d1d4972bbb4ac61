/**
 * The entry point of the thread that writes the Raft log in ecc mode (raft/write-behind-log.ts). Other modules import
 * only its types.
 */
import type { FileFault } from '../actors/control/control-options.js';
import { logActivityPublisher } from '../actors/control/raft/log-watch.js';
import { runActorThread } from '../actors/runtime/thread-host.js';
import { assert } from '../base/assert.js';
import { LIMITS } from '../base/limits.js';
import { applyLogWrite, contentsOf, type LogContents, type LogWrite } from '../core/raft/log-writes.js';
import { findRaftLog, type OpenLog } from '../platform/disk/lmdb/open-log.js';
import type { OutdatedLog } from '../platform/disk/lmdb/read-log.js';

export interface LogThreadOptions {
  readonly dataFolder: string;
  readonly logActivity: SharedArrayBuffer;
}

export interface LogWriter {
  /** See `FoundLog`. */
  outdated(): OutdatedLog | undefined;
  open(): Promise<LogContents>;
  /** Returns when the write is durable. */
  write(write: LogWrite): void;
  checkFiles(): Promise<readonly FileFault[]>;
  dispose(): Promise<void>;
}

async function createLogWriter({ dataFolder, logActivity }: LogThreadOptions): Promise<LogWriter> {
  const found = await findRaftLog({
    folder: dataFolder,
    // The control thread has all entries in memory.
    maxTailBytes: 0,
    journalBytes: LIMITS.journalBytes,
    onWriting: logActivityPublisher(logActivity),
  });
  let opened: OpenLog | undefined;
  const openLog = (): OpenLog => {
    assert(opened !== undefined, 'the log is used once it is open');
    return opened;
  };
  return {
    outdated: () => found.outdated,
    open: async () => {
      opened = await found.open();
      return contentsOf(opened.log);
    },
    write: (write) => applyLogWrite(openLog().log, write),
    checkFiles: () => openLog().checkFiles(),
    dispose: async () => opened?.close(),
  };
}

runActorThread(createLogWriter);
