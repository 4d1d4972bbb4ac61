/**
 * Measures resident memory: the memory of a process that the operating system cannot reclaim without swap.
 *
 * On Linux this is `RssAnon` plus `RssShmem` of proc(5). File-backed pages, such as the program's code and LMDB's
 * mapping, are left out because the kernel drops them under pressure. Other systems do not report the parts, so there
 * it is the whole resident set.
 */
import { readIfPresent } from './machine-limits.js';

/** Returns the resident memory of this process. */
export function ownResidentBytes(): number {
  return processResidentBytes('self') ?? process.memoryUsage.rss();
}

/** Returns undefined if the process has exited or the system has no proc(5). */
export function processResidentBytes(pid: number | 'self'): number | undefined {
  if (process.platform !== 'linux') return undefined;
  return parseResidentBytes(readIfPresent(`/proc/${pid}/status`) ?? '');
}

/**
 * Parses the resident memory. Kernels before 4.5 and some sandboxes report only the total, which is then used.
 * @param status The text of /proc/PID/status.
 */
export function parseResidentBytes(status: string): number | undefined {
  const bytesOf = (field: string): number | undefined => {
    const kib = new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(status)?.[1];
    return kib === undefined ? undefined : Number(kib) * 1024;
  };
  const anonymous = bytesOf('RssAnon');
  return anonymous === undefined ? bytesOf('VmRSS') : anonymous + (bytesOf('RssShmem') ?? 0);
}
