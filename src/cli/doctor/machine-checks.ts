/** Checks what a node needs from this machine: Node, limits, a data directory and ports. */
import { constants, type StatsFs } from 'node:fs';
import { access, stat, statfs } from 'node:fs/promises';
import { createServer } from 'node:net';
import { dirname, resolve } from 'node:path';
import { isSea } from 'node:sea';
import { portOf, parseAddress } from '../../base/address.js';
import { formatBytes } from '../../base/amounts.js';
import { reasonOf } from '../../base/errors.js';
import { quoted } from '../../base/shell-words.js';
import { defaultNode } from '../../core/cluster/default-layout.js';
import { planConnections } from '../../net/security/connection-limits.js';
import { derivedLimitBytes, mayExceed, PEAK_OVERHEAD_BYTES } from '../../node/memory/memory-limit.js';
import { describePool, memoryPoolOf } from '../../node/memory/memory-pool.js';
import { freeBytesIn } from '../../platform/disk/free-space.js';
import type { MachineLimits } from '../../platform/system/machine-limits.js';
import { ok, problem, warning, type Finding } from './finding.js';

/** Less free space than this on the log's disk causes a warning. */
const LOW_DISK_BYTES = 1024 ** 3;
const MIN_CLIENTS = 1_000;
/** Earlier Node releases no longer receive security fixes. */
const RECOMMENDED_NODE = 22;

/**
 * Checks the Node version. An unsupported version never gets here, because bin/dcache rejects it first.
 * @param isBuiltIn Whether Node is embedded, as in the single executable.
 */
export function checkNode(version: string = process.versions.node, isBuiltIn = isSea()): Finding {
  const name = isBuiltIn ? `${version}, built in` : version;
  if (Number(version.split('.')[0]) >= RECOMMENDED_NODE) return ok('Node', name);
  const fix = isBuiltIn
    ? `use an executable that was packaged with Node ${RECOMMENDED_NODE} or later`
    : `nvm install ${RECOMMENDED_NODE}, or https://nodejs.org`;
  return warning('Node', `${name} works, but no longer receives security fixes`, fix);
}

/**
 * Reports the settings that a node started here would derive from the machine's limits. Irrelevant limits are omitted.
 */
export function checkLimits(limits: MachineLimits): Finding[] {
  const findings: Finding[] = [];
  const { openFiles } = limits;
  const pool = memoryPoolOf(limits, 1);
  if (pool !== undefined) {
    const maxBytes = derivedLimitBytes(pool);
    const message = `without --max-memory a single node holds up to ${formatBytes(maxBytes)}, derived from ${describePool(pool)}`;
    const owner = pool.source === 'cgroup' ? 'the container or service 512 MiB' : 'the machine 1 GiB';
    const fix = `give ${owner} or more, since a node needs up to ${formatBytes(PEAK_OVERHEAD_BYTES)} beside its data`;
    findings.push(mayExceed(pool, maxBytes) ? warning('memory limit', message, fix) : ok('memory limit', message));
  }
  const { clients } = planConnections(openFiles);
  if (clients < MIN_CLIENTS) {
    const message = `the limit of ${openFiles} leaves a node ${clients} client connections`;
    findings.push(warning('open files', message, 'ulimit -n 65536, or LimitNOFILE=65536 in the systemd unit'));
  }
  return findings;
}

/** Network file systems, by statfs(2) type. lmdb memory-maps its file, and they do not keep the mapping coherent. */
const REMOTE: Readonly<Record<number, string>> = {
  0x6969: 'NFS',
  0x517b: 'SMB',
  0xff534d42: 'CIFS',
  0xfe534d42: 'SMB',
  0x5346414f: 'AFS',
  0x73757245: 'Coda',
  0x00c36400: 'CephFS',
  0x0bd00bd0: 'Lustre',
  0x47504653: 'GPFS',
};

/**
 * Checks the data directory without changing anything.
 * @param folder Need not exist yet, in which case its nearest existing ancestor is checked.
 * @param statFileSystem Returns the statistics of a file system.
 */
export async function checkDataDir(
  folder: string,
  statFileSystem: (
    path: string,
  ) => Promise<Pick<StatsFs, 'type' | 'bavail' | 'bsize'> & { readonly frsize?: number }> = statfs,
): Promise<Finding> {
  const check = 'data directory';
  const path = resolve(folder);
  try {
    const existing = await nearestExisting(path);
    if (!(await stat(existing)).isDirectory()) throw new Error(`${existing} is a file`);
    await access(existing, constants.R_OK | constants.W_OK | constants.X_OK);
    const fileSystem = await statFileSystem(existing);
    const remote = REMOTE[fileSystem.type >>> 0];
    if (remote !== undefined) {
      const message = `${path} is on ${remote}: the log needs a local disk, or a volume that only this machine mounts`;
      return problem(check, message, 'choose another with --data-dir');
    }
    const diskSummary = `${path}, ${formatBytes(freeBytesIn(fileSystem))} free`;
    if (freeBytesIn(fileSystem) >= LOW_DISK_BYTES) return ok(check, diskSummary);
    return warning(
      check,
      `low disk space: ${diskSummary}`,
      `df -h ${quoted(existing)}, and free some space or choose another directory with --data-dir`,
    );
  } catch (error) {
    const reason = reasonOf(error);
    const isDenied = error instanceof Error && 'code' in error && error.code === 'EACCES';
    const create = `sudo install -d -m 700 -o "$(id -u)" ${quoted(path)}, or `;
    const fix = `${isDenied ? create : ''}choose another with --data-dir`;
    return problem(check, `cannot be used: ${reason}`, fix);
  }
}

async function nearestExisting(path: string): Promise<string> {
  try {
    await stat(path);
    return path;
  } catch (error) {
    const parent = dirname(path);
    if (parent === path || !(error instanceof Error && 'code' in error && error.code === 'ENOENT')) throw error;
    return nearestExisting(parent);
  }
}

/**
 * Checks that the ports of the first nodes of the default layout are free or in use by a dcache node.
 * @param runsNode Returns whether a node responds at a client address.
 */
export async function checkPorts(
  nodes: number,
  runsNode: (address: string) => Promise<boolean>,
  basePort?: number,
): Promise<Finding[]> {
  return Promise.all(
    Array.from({ length: nodes }, async (_, i) => {
      const { nodeId, clientListen, controlListen, dataListen, httpListen } = defaultNode(i + 1, basePort);
      const check = `ports of ${nodeId}`;
      if (await runsNode(clientListen)) return ok(check, `${nodeId} runs on ${clientListen}`);
      const addresses = [clientListen, controlListen, dataListen, httpListen];
      const free = await Promise.all(addresses.map(isFree));
      const taken = addresses.filter((_, at) => free[at] === false);
      if (taken.length === 0) return ok(check, `free: ${addresses.map(portOf).join(', ')}`);
      const fix =
        `lsof -i :${taken.map(portOf).join(' -i :')} shows which process uses them; or choose other ports with ` +
        '--base-port';
      return problem(check, `in use by another process: ${taken.join(', ')}`, fix);
    }),
  );
}

function isFree(address: string): Promise<boolean> {
  const target = parseAddress(address);
  return new Promise((resolve) => {
    const probe = createServer();
    probe.once('error', () => resolve(false));
    probe.listen({ ...target, exclusive: true }, () => probe.close(() => resolve(true)));
  });
}
