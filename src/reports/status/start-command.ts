/** How nodes of a cluster are started, by what they have said themselves; of those that say nothing, as far as the cluster can tell. Pure. */
import { basePortOf, nodeNumberOf } from '../../cluster/default-layout.js';
import type { ClusterReport, NodeReport } from '../cluster-report.js';

/** What only the machine knows on which it is said. */
export interface StartedHere {
  /** How this program is called. */
  readonly program: string;
  /** ` --data-dir FOLDER`, or nothing. */
  readonly folderFlag: string;
}

const ANYWHERE: StartedHere = { program: 'dcache', folderFlag: '' };

/** To start a node again, on its machine. */
export function startCommand(
  node: NodeReport,
  { nodes }: Pick<ClusterReport, 'nodes'>,
  { program, folderFlag } = ANYWHERE,
): string {
  if (node.startCommand !== '') return node.startCommand;
  if (!isOfDefaultLayout(node)) return commandLine(node.nodeId, '... (as it was started before)', ANYWHERE.program);
  return commandLine(node.nodeId, `${flagsOf(nodes)}${folderFlag}`, program);
}

/** Stands for the address of a machine that nobody knows here. */
const HOST = 'HOST';

/** To start a node that is to join: like one that is there already. */
export function joinCommand(
  nodeId: string,
  { nodes }: Pick<ClusterReport, 'nodes'>,
  { program }: Pick<StartedHere, 'program'> = ANYWHERE,
): string {
  const isDefault = nodeNumberOf(nodeId) !== undefined && nodes.every(isOfDefaultLayout);
  // What is in a configuration file may be for that node alone.
  const model = nodes.find((node) => node.startCommand !== '' && !node.startCommand.includes(' --config '));
  if (model !== undefined && (isDefault || !isOfDefaultLayout(model))) return likeCommand(model, nodeId, nodes);
  const others = '... (--peers, --k and --m as on the other nodes, and its own addresses)';
  return isDefault ? commandLine(nodeId, flagsOf(nodes), program) : commandLine(nodeId, others, ANYWHERE.program);
}

/** To start another machine in the place of a node; undefined where nobody can say more than that. */
export function replaceCommand(node: NodeReport): string | undefined {
  if (node.startCommand === '' || isOfDefaultLayout(node)) return undefined;
  return `${elsewhere(node)} --replace`;
}

/** Files and folders that have the name of the other node get the new one: `.dcache/ecc/n4`, `tls/n4.pem`, `tls/n4-key.pem`. */
function likeCommand(model: NodeReport, nodeId: string, nodes: readonly NodeReport[]): string {
  return elsewhere(model)
    .replace(/ --id \S+/, () => ` --id ${nodeId}`)
    .replace(/ --nodes \d+/, () => ` --nodes ${defaultNodeCount(nodes)}`)
    .replace(new RegExp(`/${model.nodeId}(?=-key\\.|[^\\w-]|$)`, 'g'), () => `/${nodeId}`);
}

/** Its own addresses, which stand alone, are those of another machine; in the list of `--peers` each has a name before it. */
function elsewhere(node: NodeReport): string {
  if (isOfDefaultLayout(node)) return node.startCommand;
  const own = node.clientAddress.replace(/:\d+$/, '');
  const isOwn = (word: string): boolean => word === own || word.startsWith(`${own}:`) || word.startsWith(`'${own}:`);
  const words = node.startCommand.split(' ').map((word) => (isOwn(word) ? word.replace(own, HOST) : word));
  return words.join(' ');
}

/** What is to be said of a command before it is typed; mostly nothing. */
export function aboutHost(command: string): string {
  return / '?HOST\b/.test(command) ? ', with its address for HOST' : '';
}

function commandLine(nodeId: string, flags: string, program: string): string {
  return `${program} node start --id ${nodeId} ${flags}`;
}

function isOfDefaultLayout({ nodeId, clientAddress }: NodeReport): boolean {
  return basePortOf(nodeId, clientAddress) !== undefined;
}

/** What all are started with alike. */
function flagsOf(nodes: readonly NodeReport[]): string {
  const known = nodes.find(({ up }) => up) ?? nodes[0];
  const ecc = known?.ecc;
  const code = ecc === undefined ? '' : ` --k ${ecc.k} --m ${ecc.m}`;
  return `--mode ${known?.mode} --nodes ${defaultNodeCount(nodes)}${code}`;
}

/** Enough to find one that is there: the first ones may have been removed. */
function defaultNodeCount(nodes: readonly NodeReport[]): number {
  const { ecc } = nodes.find(({ up }) => up) ?? nodes[0] ?? {};
  const places = nodes.map(({ nodeId }) => nodeNumberOf(nodeId) ?? 0);
  return Math.max(ecc === undefined ? 1 : ecc.k + ecc.m, ...places);
}
