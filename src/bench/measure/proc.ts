/** Reads process statistics from proc(5). Linux only. */
import { readFileSync } from 'node:fs';
import { processResidentBytes } from '../../platform/system/resident-memory.js';

/** The clock ticks per second that Linux reports to user space on every platform that Node supports. */
const TICKS_PER_SECOND = 100;
/**
 * Field indexes in /proc/PID/stat, counted after the process name, which is in parentheses and may contain any
 * character.
 */
const UTIME = 11;
const STIME = 12;

/**
 * Returns the total user and system CPU time of these processes, in seconds. Processes that have exited do not count.
 */
export function cpuSecondsOf(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => {
    const stat = read(pid, 'stat');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return sum + (Number(fields[UTIME] ?? 0) + Number(fields[STIME] ?? 0)) / TICKS_PER_SECOND;
  }, 0);
}

/** The total resident memory of these processes, without file-backed pages. Processes that have exited do not count. */
export function residentBytesOf(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + (processResidentBytes(pid) ?? 0), 0);
}

/** Returns an empty string if the process does not exist. */
function read(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8');
  } catch {
    return '';
  }
}
