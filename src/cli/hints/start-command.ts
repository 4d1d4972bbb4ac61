/** The commands that start nodes, as they are typed on this machine. What is guessed here is for nodes of release 0.2.0, which do not say it themselves. */
import { existsSync, readFileSync, readlinkSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { isMode } from '../../base/ids.js';
import { defaultDataFolder, defaultNode, nodeNumberOf } from '../../cluster/default-layout.js';
import type { ClusterReport, NodeReport } from '../../reports/cluster-report.js';
import * as anywhere from '../../reports/status/start-command.js';
import { quoted } from '../../base/shell-words.js';
import { programName } from './program.js';

/** To start a node again. */
export function startCommand(node: NodeReport, { nodes }: Pick<ClusterReport, 'nodes'>): string {
  const dataFolder = node.startCommand === '' ? neighbourFolder(node.nodeId, nodes) : undefined;
  const folderFlag = dataFolder === undefined ? '' : ` --data-dir ${quoted(dataFolder)}`;
  return anywhere.startCommand(node, { nodes }, { program: programName(), folderFlag });
}

/** To start a node that is to join. */
export function joinCommand(nodeId: string, report: Pick<ClusterReport, 'nodes'>): string {
  return anywhere.joinCommand(nodeId, report, { program: programName() });
}

/**
 * Where a node of the default layout that is down keeps its data: beside the nodes that run on this machine.
 *
 * Undefined where no neighbour tells: only Linux says how a process was started.
 */
function neighbourFolder(nodeId: string, nodes: readonly NodeReport[]): string | undefined {
  if (process.platform !== 'linux') return undefined;
  const neighbours = nodes.filter(
    (node) => node.up && defaultNode(nodeNumberOf(node.nodeId) ?? 1).clientListen === node.clientAddress,
  );
  const folders = neighbours.flatMap((node) => folderOf(node) ?? []);
  return folders.map((folder) => join(dirname(folder), nodeId)).find(existsSync);
}

/** The data folder of a node, if it has the name of the node, as those of `cluster start` have. */
function folderOf({ pid, nodeId, mode }: NodeReport): string | undefined {
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
    const at = words.indexOf('--data-dir');
    const given = at === -1 ? words.find((word) => word.startsWith('--data-dir='))?.slice(11) : words[at + 1];
    if (!words.includes('start') || !isMode(mode)) return undefined;
    const folder = resolve(readlinkSync(`/proc/${pid}/cwd`), given ?? defaultDataFolder(mode, nodeId));
    return basename(folder) === nodeId ? folder : undefined;
  } catch {
    return undefined; // it has ended, or belongs to somebody else
  }
}
