/**
 * Builds the commands that start nodes, as typed on this machine. The guessing is for nodes of release 0.2.0, which do
 * not report their start command.
 */
import { existsSync, readFileSync, readlinkSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { isMode } from '../../base/ids.js';
import { quoted } from '../../base/shell-words.js';
import { defaultDataDir, defaultNode, nodeNumberOf } from '../../core/cluster/default-layout.js';
import type { ClusterReport, NodeReport } from '../../service/reports/cluster-report.js';
import { machineOf } from '../../service/reports/status/machines.js';
import * as anywhere from '../../service/reports/status/start-command.js';
import { programName } from './program.js';

/** Returns the command that restarts a node. */
export function startCommand(node: NodeReport, { nodes }: Pick<ClusterReport, 'nodes'>): string {
  const dataDir = node.startCommand === '' ? siblingDataDir(machineOf(node), nodes) : undefined;
  const folderFlag = dataDir === undefined ? '' : ` --data-dir ${quoted(dataDir)}`;
  return anywhere.startCommand(node, { nodes }, { program: programName(), folderFlag });
}

/** Returns the command that starts a new node to join the cluster. */
export function joinCommand(nodeId: string, report: Pick<ClusterReport, 'nodes'>): string {
  return anywhere.joinCommand(nodeId, report, { program: programName() });
}

/**
 * Guesses the data directory of a default-layout node that is down: next to those of the nodes running on this machine.
 *
 * Returns undefined if no neighbour reveals it. Only Linux exposes how a process was started.
 */
function siblingDataDir(nodeId: string, nodes: readonly NodeReport[]): string | undefined {
  if (process.platform !== 'linux') return undefined;
  const neighbours = nodes.filter(
    (node) => node.up && defaultNode(nodeNumberOf(node.nodeId) ?? 1).clientListen === node.clientAddress,
  );
  const folders = neighbours.flatMap((node) => dataDirOf(node) ?? []);
  return folders.map((folder) => join(dirname(folder), nodeId)).find(existsSync);
}

/** Returns a node's data directory if it is named after the node, as with `cluster start`. */
function dataDirOf({ pid, nodeId, mode }: NodeReport): string | undefined {
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
    const at = words.indexOf('--data-dir');
    const given = at === -1 ? words.find((word) => word.startsWith('--data-dir='))?.slice(11) : words[at + 1];
    if (!words.includes('start') || !isMode(mode)) return undefined;
    const folder = resolve(readlinkSync(`/proc/${pid}/cwd`), given ?? defaultDataDir(mode, nodeId));
    return basename(folder) === nodeId ? folder : undefined;
  } catch {
    return undefined; // The process has exited, or belongs to another user.
  }
}
