/** The commands that `cluster start` suggests once its cluster serves. They work as typed, also when they are pasted as one block. */
import { resolve } from 'node:path';
import { portOf } from '../../base/address.js';
import type { Mode } from '../../base/ids.js';
import { quoted } from '../../base/shell-words.js';
import { BASE_PORT } from '../../core/cluster/default-layout.js';
import type { NodeReport } from '../../service/reports/cluster-report.js';
import { withConnectionArgs } from '../../service/reports/status/typed-commands.js';

export interface StartedNode extends Pick<
  NodeReport,
  'nodeId' | 'pid' | 'redisAddress' | 'sentinel' | 'httpAddress' | 'ecc'
> {
  readonly logFile: string;
}

export interface StartedCluster {
  readonly mode: Mode;
  readonly basePort: number;
  /** How many failed nodes the cluster tolerates. */
  readonly toleratedFailures: number;
  readonly nodes: readonly StartedNode[];
}

/** @param environment The environment variables with which the nodes were started. */
export function nextSteps(cluster: StartedCluster, program: string, environment: NodeJS.ProcessEnv): string {
  const { mode, basePort, toleratedFailures, nodes } = cluster;
  const tls = tlsOf(environment);
  const redisCli = `redis-cli${tls?.redisCliFlags ?? ''}`;
  const clientOf = (node: StartedNode | undefined): string =>
    node === undefined ? `${program} kv` : `${redisCli} -p ${portOf(node.redisAddress)}`;

  const used = nodes.find(hasRedisPort);
  // The other victims are the last nodes, so that the examples in the README, which name the first nodes, still reach one.
  const victims = [...(used === undefined ? [] : [used]), ...nodes.filter((node) => node !== used).reverse()].slice(
    0,
    toleratedFailures,
  );
  const survivors = nodes.filter((node) => !victims.includes(node));
  const reader = survivors.find(hasRedisPort);
  const sentinel = reader && survivors.find((node) => node.sentinel !== undefined)?.sentinel;
  const names = victims.map(({ nodeId }) => nodeId).join(', ');
  const kill = `kill -9 ${victims.map(({ pid }) => pid).join(' ')}`;
  const failover =
    sentinel === undefined
      ? [`# Kill ${names}, and read from another node.`, kill, `${clientOf(reader)} get fruit`]
      : [
          `# Kill ${names}, and ask a Sentinel port which node to use now.`,
          // If the Raft leader is among the victims, the Sentinel ports may name a dead node until the election is over.
          `${kill}; sleep 2`,
          `port=$(${redisCli} -p ${portOf(sentinel.address)} sentinel get-master-addr-by-name ${sentinel.masterName} | tail -1)`,
          `${redisCli} -p $port get fruit`,
        ];
  const commands = [
    `${clientOf(used)} set fruit cherry`,
    ...(toleratedFailures === 0 ? [`${clientOf(used)} get fruit`] : failover),
    '',
    `${program} cluster status`,
    ...(mode === 'ecc' ? [`${program} cluster map`] : []),
    '# takes a minute: two of five nodes of a temporary cluster are killed, and nothing is lost',
    `${program} demo`,
  ];

  const dashboard = survivors.find(({ httpAddress }) => httpAddress !== '')?.httpAddress;
  const lines = [
    '',
    `The cluster is running. Logs: ${nodes.map(({ logFile }) => logFile).join(', ')}`,
    'In a second terminal:',
    '',
    ...commands.map((command) => (command === '' ? '' : `    ${command}`)),
    '',
    ...(used === undefined
      ? []
      : [`Without redis-cli: \`${program} kv set fruit cherry\`, \`${program} kv get fruit\`.`]),
    ...(dashboard === undefined
      ? []
      : [`Dashboard: ${tls === undefined ? 'http' : 'https'}://${dashboard}/, or \`${program} top\`.`]),
    nodes.some(({ ecc }) => ecc?.persistence?.persist === 'off')
      ? 'Ctrl-C stops all nodes, and their data is lost: after a restart the cluster is empty.'
      : 'Ctrl-C stops all nodes; acknowledged writes survive a restart.',
  ];
  return withConnectionArgs({ program, flags: `${basePortFlag(basePort)}${tls?.dcacheFlags ?? ''}` }, lines.join('\n'));
}

export function basePortFlag(basePort: number): string {
  return basePort === BASE_PORT ? '' : ` --base-port ${basePort}`;
}

function hasRedisPort({ redisAddress }: StartedNode): boolean {
  return redisAddress !== '';
}

/** Returns undefined without TLS. Each flag has a leading space, and the path of the CA works from any directory. */
function tlsOf(environment: NodeJS.ProcessEnv): { redisCliFlags: string; dcacheFlags: string } | undefined {
  const { DCACHE_TLS_CERT: cert, DCACHE_TLS_CA: ca } = environment;
  if (cert === undefined) return undefined;
  if (ca === undefined) return { redisCliFlags: ' --tls', dcacheFlags: ' --tls' };
  const path = quoted(resolve(ca));
  return { redisCliFlags: ` --tls --cacert ${path}`, dcacheFlags: ` --tls-ca ${path}` };
}
