/**
 * Builds the commands that start a cluster's nodes from what they reported or, for nodes that report nothing, from what
 * the cluster knows. Pure.
 */
import { basePortOf, nodeNumberOf } from '../../../core/cluster/default-layout.js';
import { workerCountOf } from '../../../core/cluster/membership/machines.js';
import type { ClusterReport, NodeReport } from '../cluster-report.js';
import { machineOf } from './machines.js';

/** How this program is invoked, unless the machine on which the command is shown knows better. */
const DEFAULT_PROGRAM = 'dcache';

/** Returns the command that restarts a node on its machine. */
export function startCommand(
  node: NodeReport,
  { nodes }: Pick<ClusterReport, 'nodes'>,
  program = DEFAULT_PROGRAM,
): string {
  if (node.startCommand !== '') return node.startCommand;
  const machine = machineOf(node);
  const sibling = nodes.find((other) => machineOf(other) === machine && other.startCommand !== '');
  if (sibling !== undefined) return sibling.startCommand;
  if (!hasDefaultLayout(node)) return commandLine(machine, '... (as it was started before)', DEFAULT_PROGRAM);
  const workers = workerCountOf(nodes, machine);
  return commandLine(machine, `${flagsOf(nodes)}${workers > 1 ? ` --workers ${workers}` : ''}`, program);
}

/** The placeholder for the address of a machine that is unknown here. */
const HOST = 'HOST';

/** Returns the command that starts a joining node, modelled on an existing one. */
export function joinCommand(
  nodeId: string,
  { nodes }: Pick<ClusterReport, 'nodes'>,
  program = DEFAULT_PROGRAM,
): string {
  const isDefault = nodeNumberOf(nodeId) !== undefined && nodes.every(hasDefaultLayout);
  // A configuration file may be specific to its node.
  const model = nodes.find((node) => node.startCommand !== '' && !node.startCommand.includes(' --config '));
  if (model !== undefined && (isDefault || !hasDefaultLayout(model))) return commandModeledOn(model, nodeId, nodes);
  const others = '... (--peers, --k and --m as on the other nodes, and its own addresses)';
  return isDefault ? commandLine(nodeId, flagsOf(nodes), program) : commandLine(nodeId, others, DEFAULT_PROGRAM);
}

/** Returns the command that replaces a node with another machine, or undefined if no specific command can be given. */
export function replaceCommand(node: NodeReport): string | undefined {
  if (node.startCommand === '' || hasDefaultLayout(node)) return undefined;
  return `${commandForOtherHost(node)} --replace`;
}

/**
 * Adapts another node's command. Files and directories named after that node get the new name: `.dcache/ecc/n4`,
 * `tls/n4.pem`, `tls/n4-key.pem`.
 */
function commandModeledOn(model: NodeReport, nodeId: string, nodes: readonly NodeReport[]): string {
  return commandForOtherHost(model)
    .replace(/ --id \S+/, () => ` --id ${nodeId}`)
    .replace(/ --nodes \d+/, () => ` --nodes ${defaultNodeCount(nodes)}`)
    .replace(new RegExp(`/${machineOf(model)}(?=-key\\.|[^\\w-]|$)`, 'g'), () => `/${nodeId}`);
}

/**
 * Replaces a node's own addresses with the placeholder for another machine. They are separate words, whereas each
 * address in `--peers` is preceded by a name.
 */
function commandForOtherHost(node: NodeReport): string {
  if (hasDefaultLayout(node)) return node.startCommand;
  const own = node.clientAddress.replace(/:\d+$/, '');
  const isOwn = (word: string): boolean => word === own || word.startsWith(`${own}:`) || word.startsWith(`'${own}:`);
  const words = node.startCommand.split(' ').map((word) => (isOwn(word) ? word.replace(own, HOST) : word));
  return words.join(' ');
}

/** Returns a note that explains the placeholder if the command contains it, and usually an empty string. */
export function hostPlaceholderNote(command: string): string {
  return / '?HOST\b/.test(command) ? ', with its address for HOST' : '';
}

function commandLine(nodeId: string, flags: string, program: string): string {
  return `${program} node start --id ${nodeId} ${flags}`;
}

function hasDefaultLayout(node: NodeReport): boolean {
  return basePortOf(machineOf(node), node.clientAddress) !== undefined;
}

/** Returns the flags that are the same on all nodes. */
function flagsOf(nodes: readonly NodeReport[]): string {
  const known = nodes.find(({ up }) => up) ?? nodes[0];
  const ecc = known?.ecc;
  const code = ecc === undefined ? '' : ` --k ${ecc.k} --m ${ecc.m}`;
  return `--mode ${known?.mode} --nodes ${defaultNodeCount(nodes)}${code}`;
}

/** Returns a node count large enough to include an existing node, since the first ones may have been removed. */
function defaultNodeCount(nodes: readonly NodeReport[]): number {
  const { ecc } = nodes.find(({ up }) => up) ?? nodes[0] ?? {};
  const numbers = nodes.map(({ nodeId }) => nodeNumberOf(nodeId) ?? 0);
  return Math.max(ecc === undefined ? 1 : ecc.k + ecc.m, ...numbers);
}
