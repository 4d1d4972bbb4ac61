/**
 * This module ensures that only one process uses a data directory; two processes that wrote one Raft log would be two
 * nodes with one vote. The directory is claimed before its database is opened, because opening alone may damage the log
 * of a process that has it open: lmdb-js (3.5.6, mdb_env_open2) sets the newest transaction number, which all processes
 * share, to a value that it read from the file earlier.
 *
 * Node has no flock, and a lock file cannot be taken over from a dead owner without a race. Each process therefore
 * creates its own claim file, whose name identifies it, and only then looks for others. A process that finds no other
 * live claim holds the directory. Of two processes, at least the later one sees the other (the flags of Dekker's
 * algorithm; Dijkstra, "Cooperating sequential processes", 1965, section 2.1). If several see each other before one
 * holds the directory, all withdraw except the one with the lowest nonce, which waits for them.
 *
 * A claim is alive while the thread that created it runs. A thread is identified by its id, which is like a process id,
 * and by the boot and tick at which it started. The successor of a thread that died with the directory open can
 * therefore proceed, and a second node in one process is refused. On systems other than Linux only the process is
 * checked, and other threads of this process are not seen. Processes must see each other's ids, so a directory must not
 * be shared between containers or hosts.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { FileFault } from '../../../actors/control/control-options.js';
import { DcacheError, reasonOf } from '../../../base/errors.js';
import { makeDurableDir } from '../durable-folder.js';
import { hasCode } from '../folders.js';
import { isRecord } from './records.js';

interface Claim {
  readonly path: string;
  readonly pid: number;
  /** The thread id, or the pid if the system does not report thread ids. */
  readonly task: number;
  /** The boot and the tick at which the thread started; empty if the system does not report them. */
  readonly started: string;
  /** Distinguishes two claims by the same thread. */
  readonly nonce: string;
}

/**
 * The name pattern of a claim file, `claim-PID-TASK-STARTED-NONCE`. The file is empty until its thread holds the
 * directory.
 */
const CLAIM_NAME = /^claim-(\d+)-(\d+)-(\w*)-([0-9a-f]+)$/;
const HOLDS = 'holds';

/** The polling interval for rival claims. Concurrent claimants withdraw within moments unless they are suspended. */
const RECHECK_MS = 5;
const MAX_WAIT_MS = 5_000;

/** The claims of this thread that have not been released, by nonce. */
const ownClaims = new Map<string, Claim>();

/**
 * Creates the directory if necessary and claims it. Resolves with a release function, to be called once everything in
 * the directory is closed. Rejects with NODE_ID_IN_USE if a live process holds it, or with a file system error.
 */
export async function lockDir(dir: string): Promise<() => void> {
  makeDurableDir(dir);
  const own = newClaim(dir);
  const release = (): void => {
    ownClaims.delete(own.nonce);
    rmSync(own.path, { force: true });
  };
  ownClaims.set(own.nonce, own);
  try {
    writeFileSync(own.path, '', { flag: 'wx', mode: 0o600 });
    const competitor = await competitorOf(own, dir);
    if (competitor !== undefined) throw inUse(dir, competitor);
    // This fails if the directory has been removed, after which another process may own it.
    writeFileSync(own.path, HOLDS, { flag: 'r+' });
    for (const claim of claimsOf(dir)) if (!isAlive(claim)) rmSync(claim.path, { force: true });
    return release;
  } catch (error) {
    release();
    throw error;
  }
}

/**
 * Writes this thread's claim on the directory again if it has been removed. Returns a fault if another process has taken
 * the directory meanwhile, or if the claim cannot be written.
 */
export function renewClaim(dir: string): FileFault | undefined {
  const own = [...ownClaims.values()].find(({ path }) => dirname(path) === resolve(dir));
  if (own === undefined || existsSync(own.path)) return undefined;
  try {
    writeFileSync(own.path, HOLDS, { mode: 0o600 });
    const rival = claimsOf(dir).find((claim) => claim.nonce !== own.nonce && isAlive(claim) && holds(claim));
    if (rival === undefined) return undefined;
    rmSync(own.path, { force: true });
    return { path: dir, problem: `has been taken by process ${rival.pid}`, isLost: true };
  } catch (error) {
    // A directory that is gone is reported with the log.
    if (hasCode(error, 'ENOENT', 'ENOTDIR')) return undefined;
    return { path: own.path, problem: `is missing and cannot be written (${reasonOf(error)})`, isLost: true };
  }
}

function newClaim(dir: string): Claim {
  const { pid } = process;
  const { task = pid, started } = statOf('thread-self');
  const nonce = randomBytes(12).toString('hex');
  return { path: resolve(dir, `claim-${pid}-${task}-${started}-${nonce}`), pid, task, started, nonce };
}

function claimsOf(dir: string): Claim[] {
  return readdirSync(dir).flatMap((name) => {
    const [, pid, task, started = '', nonce] = CLAIM_NAME.exec(name) ?? [];
    if (nonce === undefined) return [];
    return { path: join(dir, name), pid: Number(pid), task: Number(task), started, nonce };
  });
}

/**
 * Resolves with the rival claim that gets the directory, or with undefined if `own` gets it. The file of `own` must
 * already exist.
 */
async function competitorOf(own: Claim, dir: string): Promise<Claim | undefined> {
  const endMs = performance.now() + MAX_WAIT_MS;
  for (;;) {
    const others = claimsOf(dir).filter((claim) => claim.nonce !== own.nonce && isAlive(claim));
    const competitor = others.find(holds) ?? others.find(({ nonce }) => nonce < own.nonce);
    if (competitor !== undefined || others.length === 0) return competitor;
    if (performance.now() >= endMs) return others[0];
    await setTimeout(RECHECK_MS);
  }
}

function holds({ path }: Claim): boolean {
  return (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > 0;
}

function inUse(dir: string, { pid }: Claim): DcacheError {
  const message =
    pid === process.pid
      ? `data directory ${dir} is already open in this process (pid ${pid})`
      : `data directory ${dir} is locked by process ${pid}; stop that node, or give this one its own directory`;
  return new DcacheError('NODE_ID_IN_USE', message);
}

function isAlive({ task, started, nonce }: Claim): boolean {
  if (ownClaims.has(nonce)) return true;
  const now = statOf(task);
  try {
    process.kill(task, 0);
  } catch (error) {
    // EPERM means that the process exists and belongs to another user, but it may not be the one that made the claim.
    if (!isRecord(error) || error['code'] !== 'EPERM') return false;
  }
  if (now.state === 'Z' || now.state === 'X') return false; // A zombie holds no lock.
  const own = statOf('thread-self');
  // This thread has released the claim, but could not remove its file.
  if (task === (own.task ?? process.pid) && started === own.started) return false;
  return now.started === '' || started === '' || now.started === started;
}

interface TaskStat {
  readonly task: number | undefined;
  readonly state: string;
  /** The thread's start time, encoded as letters and digits. */
  readonly started: string;
}

/** Returns the status of a thread or process by id, or of this thread. It is empty on systems that do not expose it. */
function statOf(task: number | 'thread-self'): TaskStat {
  const stat = readOrEmpty(`/proc/${task}/stat`);
  // The command, second of the fields of proc(5), may itself hold spaces and parentheses.
  const [state = '', ...rest] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const ticks = rest[18];
  const boot = readOrEmpty('/proc/sys/kernel/random/boot_id').trim().replaceAll('-', '');
  // A partial identity would make a live owner look dead.
  if (ticks === undefined || boot === '') return { task: undefined, state, started: '' };
  return { task: parseInt(stat, 10), state, started: `${boot}t${ticks}` };
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return ''; // This is not Linux, or the process has exited.
  }
}
