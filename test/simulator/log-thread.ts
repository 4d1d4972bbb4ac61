/**
 * Simulates the Raft log of ecc mode, which consists of a copy in the control thread and a thread that writes to the
 * simulated disk.
 */
import type { ControlDeps } from '../../src/actors/control/control-options.js';
import { logActivityPublisher, newLogActivityMemory } from '../../src/actors/control/raft/log-watch.js';
import { applyLogWrite, contentsOf, type LogWrite } from '../../src/core/raft/log-writes.js';
import { WriteBehindLog } from '../../src/core/raft/write-behind-log.js';
import type { SimDisk } from './disk.js';
import type { Hop } from './hop.js';
import type { SimThread } from './thread.js';

const HUNG_POLL_MS = 20;

export function logInThread(
  disk: SimDisk,
  thread: SimThread,
  toLog: Hop,
  toControl: Hop,
): Pick<ControlDeps, 'log' | 'logActivity'> {
  const logActivity = newLogActivityMemory();
  const publish = logActivityPublisher(logActivity);
  const queue: { readonly write: LogWrite; readonly onDurable: () => void }[] = [];
  const finish = (): void => {
    if (disk.isHung) return void thread.after(HUNG_POLL_MS, finish);
    const [first] = queue;
    if (first === undefined) return;
    applyLogWrite(disk, first.write);
    publish(0);
    toControl.send(first.onDurable);
    thread.after(0, () => {
      queue.shift();
      if (queue.length > 0) begin();
    });
  };
  const begin = (): void => {
    publish(1);
    finish();
  };
  const log = new WriteBehindLog(contentsOf(disk), (write, onDurable) => {
    toLog.send(() => {
      if (queue.push({ write, onDurable }) === 1) begin();
    });
  });
  return { log, logActivity };
}
