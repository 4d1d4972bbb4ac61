/** Completes the commands in messages with the program's path and the flags that reach this cluster. Pure. */
import { quoted } from '../../../base/shell-words.js';
import { basePortOf, defaultEndpoints } from '../../../core/cluster/default-layout.js';
import type { NodeReport } from '../cluster-report.js';

export interface ConnectionArguments {
  /** The quoted name or path by which a shell finds the program. */
  readonly program: string;
  /** The flags with which a command reaches the cluster, each with a leading space: ` --tls-ca /tls/ca.crt`. */
  readonly flags: string;
}

const COMMANDS = [
  'cluster (?:add|bug-report|map|quarantine|recover|remove|restart|scrub|start|status)',
  'kv (?:clear|del|dump|get|load|scan|set)',
  'user (?:list|remove|set)',
  'top|doctor',
].join('|');
/** Matches a command. A path before the program's name was put there deliberately and takes precedence. */
const COMMAND = new RegExp(`(?<=^|[\\s\`(])((?:'[^'\\n]*/|[^\\s\`'(]*/)?dcache'?) (${COMMANDS})\\b`, 'g');
const MAX_ENDPOINTS = 3;

export function withConnectionArgs({ program, flags }: ConnectionArguments, text: string): string {
  return text.replace(COMMAND, (_, name: string, command: string) => {
    const connectionFlags = command === 'cluster start' ? '' : flags;
    return `${name === 'dcache' ? program : name} ${command}${connectionFlags}`;
  });
}

/** Returns the flag that locates the cluster, or an empty string if the defaults reach it. */
export function endpointsFlag(nodes: readonly Pick<NodeReport, 'nodeId' | 'up' | 'clientAddress'>[]): string {
  const addresses = nodes.filter(({ up }) => up).map(({ clientAddress }) => clientAddress);
  if (addresses.length === 0 || addresses.some((address) => defaultEndpoints().includes(address))) return '';
  const [basePort] = nodes.flatMap(({ nodeId, clientAddress }) => basePortOf(nodeId, clientAddress) ?? []);
  if (basePort !== undefined && addresses.some((address) => defaultEndpoints(basePort).includes(address))) {
    return ` --base-port ${basePort}`;
  }
  return ` --endpoints ${quoted(addresses.slice(0, MAX_ENDPOINTS).join(','))}`;
}
