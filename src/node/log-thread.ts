/**
 * The entry point of the thread that writes the Raft log in ecc mode (raft/write-behind-log.ts). Other modules import
 * only its types.
 */
import type { FileFault } from '../actors/control/control-options.js';
import { logActivityPublisher } from '../actors/control/raft/log-watch.js';
import { runActorThread } from '../actors/runtime/thread-host.js';
import { LIMITS } from '../base/limits.js';
import { applyLogWrite, contentsOf, type LogContents, type LogWrite } from '../core/raft/log-writes.js';
import { openRaftLog } from '../platform/disk/lmdb/open-log.js';

export interface LogThreadOptions {
  readonly dataFolder: string;
  readonly logActivity: SharedArrayBuffer;
}

export interface LogWriter {
  contents(): LogContents;
  /** Returns when the write is durable. */
  write(write: LogWrite): void;
  checkFiles(): Promise<readonly FileFault[]>;
  dispose(): Promise<void>;
}

async function createLogWriter({ dataFolder, logActivity }: LogThreadOptions): Promise<LogWriter> {
  const { log, checkFiles, close } = await openRaftLog({
    folder: dataFolder,
    // The control thread has all entries in memory.
    maxTailBytes: 0,
    journalBytes: LIMITS.journalBytes,
    onWriting: logActivityPublisher(logActivity),
  });
  return { contents: () => contentsOf(log), write: (write) => applyLogWrite(log, write), checkFiles, dispose: close };
}

runActorThread(createLogWriter);
