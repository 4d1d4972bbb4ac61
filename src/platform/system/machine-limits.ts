/** Reads the limits that the operating system puts on this process: its memory and its open files. */
import { readFileSync } from 'node:fs';
import { hostname, networkInterfaces, totalmem } from 'node:os';
import { posix } from 'node:path';
import { getHeapStatistics } from 'node:v8';

export interface Machine {
  readonly memoryBytes: number;
  /** The limit of this process's JavaScript heap. */
  readonly heapLimitBytes: number;
  /** Its host name, and the addresses of its interfaces. */
  readonly hosts: readonly string[];
}

export interface MachineLimits {
  /** The cgroup's memory limit, or Infinity if no cgroup limits the process to less than the machine has. */
  readonly memoryBytes: number;
  /** The limit on open files, or Infinity if there is none or it is unknown. */
  readonly openFiles: number;
  /** It is omitted where options are validated for another machine. */
  readonly machine?: Machine;
}

export const NO_LIMITS: MachineLimits = { memoryBytes: Infinity, openFiles: Infinity };

/** Reads a text file, and returns undefined if it does not exist. */
export type ReadText = (path: string) => string | undefined;

const CGROUPS = '/sys/fs/cgroup';

export function readMachineLimits(): MachineLimits {
  const machine = { memoryBytes: totalmem(), heapLimitBytes: getHeapStatistics().heap_size_limit, hosts: ownHosts() };
  if (process.platform !== 'linux') return { memoryBytes: Infinity, openFiles: openFilesFromReport(), machine };
  const memoryBytes = cgroupMemoryBytes(readIfPresent);
  return {
    memoryBytes: memoryBytes < machine.memoryBytes ? memoryBytes : Infinity,
    openFiles: limitOf(/^Max open files +(\d+)/m.exec(readIfPresent('/proc/self/limits') ?? '')?.[1]),
    machine,
  };
}

function ownHosts(): readonly string[] {
  try {
    return [
      hostname(),
      ...Object.values(networkInterfaces()).flatMap((each = []) => each.map(({ address }) => address)),
    ];
  } catch {
    // A sandbox may deny the netlink socket that lists the interfaces.
    return [hostname()];
  }
}

/**
 * Returns the lowest memory limit of this process's cgroup and its ancestors, in cgroup v1 or v2.
 * `process.constrainedMemory()` is not used, because it ignores ancestors such as a pod or a systemd slice, and
 * mistakes a v1 reservation for a limit. In a container the mount point is the container's own cgroup, so the walk
 * finds that even if the path is one of the host.
 */
export function cgroupMemoryBytes(read: ReadText): number {
  const files = (read('/proc/self/cgroup') ?? '').split('\n').flatMap((line) => {
    const [, controllers, path] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? [];
    if (controllers === undefined || path === undefined) return [];
    const isVersion1 = controllers.split(',').includes('memory');
    if (isVersion1)
      return withAncestors(path).map((each) => posix.join(CGROUPS, 'memory', each, 'memory.limit_in_bytes'));
    if (controllers !== '') return [];
    return withAncestors(path).flatMap((each) =>
      ['memory.max', 'memory.high'].map((name) => posix.join(CGROUPS, each, name)),
    );
  });
  return Math.min(...files.map((file) => limitOf(read(file))));
}

function withAncestors(path: string): string[] {
  return path === '/' ? [path] : [path, ...withAncestors(posix.dirname(path))];
}

/** Parses a limit. Words such as "max" and "unlimited" mean that there is none. */
function limitOf(text: string | undefined): number {
  const limit = Number(text);
  return limit > 0 ? limit : Infinity;
}

export function readIfPresent(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    // A sandbox may hide these files in many ways, and a node then runs as it does without a limit.
    if (error instanceof Error && 'syscall' in error) return undefined;
    throw error;
  }
}

function openFilesFromReport(): number {
  return limitOf(/"open_files":\{"soft":(\d+)/.exec(JSON.stringify(process.report.getReport()))?.[1]);
}
