/** Commands in what people are told, made whole: as a shell finds the program, and as it reaches this cluster. Pure. */
import { quoted } from '../../base/shell-words.js';
import { basePortOf, defaultEndpoints } from '../../cluster/default-layout.js';
import type { NodeReport } from '../cluster-report.js';

export interface ConnectionArguments {
  /** How a shell finds the program; quoted. */
  readonly program: string;
  /** Flags with which a command reaches the cluster, each with a blank before it: ` --tls-ca /tls/ca.crt`. */
  readonly flags: string;
}

const COMMANDS = [
  'cluster (?:add|map|recover|remove|restart|scrub|start|status)',
  'kv (?:clear|del|dump|get|load|scan|set)',
  'user (?:list|remove|set)',
  'top|doctor',
].join('|');
/** A path before the name is the word of somebody who knows better. */
const COMMAND = new RegExp(`(?<=^|[\\s\`(])((?:'[^'\\n]*/|[^\\s\`'(]*/)?dcache'?) (${COMMANDS})\\b`, 'g');
const MOST_ENDPOINTS = 3;

export function typedBy({ program, flags }: ConnectionArguments, text: string): string {
  return text.replace(COMMAND, (_, name: string, command: string) => {
    const reaches = command === 'cluster start' ? '' : flags;
    return `${name === 'dcache' ? program : name} ${command}${reaches}`;
  });
}

/** Nothing for a cluster that is found without. */
export function endpointsFlag(nodes: readonly Pick<NodeReport, 'nodeId' | 'up' | 'clientAddress'>[]): string {
  const addresses = nodes.filter(({ up }) => up).map(({ clientAddress }) => clientAddress);
  if (addresses.length === 0 || addresses.some((address) => defaultEndpoints().includes(address))) return '';
  const [basePort] = nodes.flatMap(({ nodeId, clientAddress }) => basePortOf(nodeId, clientAddress) ?? []);
  if (basePort !== undefined && addresses.some((address) => defaultEndpoints(basePort).includes(address))) {
    return ` --base-port ${basePort}`;
  }
  return ` --endpoints ${quoted(addresses.slice(0, MOST_ENDPOINTS).join(','))}`;
}
