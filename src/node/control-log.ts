/**
 * Opens the Raft log for the control thread. Raft mode writes it on that thread, for latency. Ecc mode renews leases
 * there, so it uses a separate thread.
 */
import type { ControlDeps } from '../actors/control/control-options.js';
import { logActivityPublisher } from '../actors/control/raft/log-watch.js';
import { FastestFlush } from '../actors/runtime/flush-watchdog.js';
import { ThreadActor } from '../actors/runtime/thread-actor.js';
import type { Mode } from '../base/ids.js';
import { LIMITS } from '../base/limits.js';
import { flushPolicy } from '../base/scheduling/flush-policy.js';
import { BUDGET_MS } from '../base/scheduling/work-queue.js';
import { detach } from '../base/scheduling/detach.js';
import type { LogContents } from '../core/raft/log-writes.js';
import { WriteBehindLog } from '../core/raft/write-behind-log.js';
import type { OpenLog } from '../platform/disk/lmdb/open-log.js';
import type { OutdatedLog } from '../platform/disk/lmdb/read-log.js';
import type { LogThreadOptions, LogWriter } from './log-thread.js';

const LOG_THREAD = new URL('./log-thread.js', import.meta.url);
/** The timeout for stopping the log thread. The control thread's owner times out sooner and handles a stuck thread. */
const STOP_MS = 60_000;

export interface ControlLogListener {
  /** Awaited before a missing or outdated log is brought to the minimum cluster version. A rejection prevents that. */
  readonly beforeUpgrade: (outdated: OutdatedLog) => Promise<void>;
  /** Called if a write fails after its call has returned. */
  readonly onFailure: (error: unknown) => void;
}

export async function openControlLog(
  mode: Mode,
  options: LogThreadOptions,
  listener: ControlLogListener,
): Promise<OpenLog & Pick<ControlDeps, 'takeFlushMs'>> {
  if (mode === 'ecc') return openInThread(options, listener);
  // Only the thread that writes the log loads lmdb.
  const { openRaftLog } = await import('../platform/disk/lmdb/open-log.js');
  const [publish, fastest] = [logActivityPublisher(options.logActivity), new FastestFlush()];
  let [writingBytes, sinceMs] = [0, 0];
  const opened = await openRaftLog(
    {
      folder: options.dataFolder,
      maxTailBytes: LIMITS.maxLogTailBytes,
      journalBytes: LIMITS.journalBytes,
      onWriting: (bytes) => {
        publish(bytes);
        const nowMs = performance.now();
        if (writingBytes > 0) fastest.onFlushed(writingBytes, nowMs - sinceMs);
        if (writingBytes > 0 && nowMs - sinceMs > BUDGET_MS) flushPolicy.onSlowFlush();
        writingBytes = bytes;
        sinceMs = nowMs;
      },
    },
    listener.beforeUpgrade,
  );
  return { ...opened, takeFlushMs: () => fastest.take() };
}

async function openInThread(
  options: LogThreadOptions,
  { beforeUpgrade, onFailure }: ControlLogListener,
): Promise<OpenLog> {
  const thread = await ThreadActor.start<LogWriter, LogThreadOptions>({
    name: 'the Raft log',
    entry: LOG_THREAD,
    options,
    drainMs: STOP_MS,
    endMs: STOP_MS,
    onFailure,
    onStuck: () => undefined,
  });
  let contents: LogContents;
  try {
    const outdated = await thread.ref.outdated();
    if (outdated !== undefined) await beforeUpgrade(outdated);
    contents = await thread.ref.open();
  } catch (error) {
    await thread.stop();
    throw error;
  }
  let isClosing = false;
  const log = new WriteBehindLog(contents, (write, onDurable) => {
    if (isClosing) return;
    detach(thread.ref.write(write).then(onDurable), onFailure);
  });
  const close = (): Promise<void> => {
    isClosing = true;
    return thread.stop();
  };
  return { log, checkFiles: () => thread.ref.checkFiles(), close };
}
