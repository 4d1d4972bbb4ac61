/**
 * Finds a running node of release 0.11.0 or earlier, which takes no lock. It marks its data directory with a file
 * `claim-PID-THREAD-STARTED-NONCE` instead, where STARTED is the boot and the tick at which that thread started.
 */
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { hasCode } from './folders.js';
import { readProc } from './proc-files.js';

const CLAIM_NAME = /^claim-(\d+)-(\d+)-(\w*)-[0-9a-f]+$/;

/** Returns the ID of a live process that has claimed the directory. Removes the claims that it finds dead. */
export function findClaimant(dir: string): number | undefined {
  for (const name of readdirSync(dir)) {
    const [, pid, thread, started] = CLAIM_NAME.exec(name) ?? [];
    if (started === undefined) continue;
    if (started === '' ? exists(Number(pid)) : startOf(Number(thread)) === started) return Number(pid);
    rmSync(join(dir, name), { force: true });
  }
  return undefined;
}

function startOf(thread: number): string | undefined {
  const stat = readProc(`${thread}/stat`);
  // The command, second of the fields of proc(5), may itself hold spaces and parentheses.
  const [state, ...rest] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const boot = readProc('sys/kernel/random/boot_id').trim().replaceAll('-', '');
  return state === 'Z' || state === 'X' ? undefined : `${boot}t${rest[18]}`;
}

function exists(pid: number): boolean {
  try {
    return pid !== process.pid && process.kill(pid, 0);
  } catch (error) {
    return hasCode(error, 'EPERM');
  }
}
