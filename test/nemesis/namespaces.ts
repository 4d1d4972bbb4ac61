/**
 * Runs each node in its own network namespace behind a virtual switch, so that partitions are real: packets are lost,
 * and connections are neither accepted nor refused. This process is attached to the switch too, in the namespace that
 * it was started in (`bin/nemesis.mjs`). Nothing outside is affected, and everything disappears when the processes
 * exit. It requires Linux with `ip`, `unshare` and `nsenter`.
 *
 * To cut one direction of a link, the sender's neighbour table gets a wrong hardware address for the other end, so that
 * the switch delivers its packets to no host.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { LinkCondition } from '../../src/bench/cluster/link-flow.js';
import type { ClusterNetwork } from '../../src/bench/cluster/network.js';
import type { NodeAddresses } from '../../src/bench/cluster/node-addresses.js';
import { NodeProcess } from '../../src/bench/cluster/node-process.js';
import { until } from '../support/until.js';
import type { FaultKind } from './faults.js';

const run = promisify(execFile);

const SWITCH = 'switch';
const SWITCH_ADDRESS = '10.77.0.254/24';
const BLACKHOLE_MAC = '02:00:00:00:ff:ff';

/** The link conditions that a switch can produce. */
export const NAMESPACE_FAULT_KINDS: readonly FaultKind[] = [
  'kill',
  'empty',
  'stop',
  'pause',
  'rolling-restart',
  'crash-many',
  'crash-all',
  'cut',
  'cut-one-way',
  'isolate',
  'isolate-one-way',
  'flood',
  'starve',
  'flap',
  'slow-disk',
];

interface NodeInterface {
  readonly address: string;
  readonly mac: string;
  /** Keeps the namespace alive. */
  readonly holder: NodeProcess;
}

export class NamespaceNetwork implements ClusterNetwork {
  private readonly logDir: string;
  private readonly nodes = new Map<string, NodeInterface>();

  /** @param logDir The log directory of the processes that keep the namespaces alive. */
  constructor(logDir: string) {
    this.logDir = logDir;
  }

  hostsOf(number: number): Pick<NodeAddresses, 'host' | 'advertisedHost'> {
    return { host: addressOf(number), advertisedHost: addressOf(number) };
  }

  async open(nodes: readonly NodeAddresses[]): Promise<void> {
    await ip('link', 'set', 'lo', 'up');
    await ip('link', 'add', SWITCH, 'type', 'bridge');
    await ip('addr', 'add', SWITCH_ADDRESS, 'dev', SWITCH);
    await ip('link', 'set', SWITCH, 'up');
    for (const [i, { nodeId, host }] of nodes.entries()) await this.attach(nodeId, host, i + 1);
    for (const [from] of this.nodes) {
      for (const [to, { mac }] of this.nodes) if (from !== to) await this.setNeighbor(from, to, mac);
    }
  }

  commandAt(nodeId: string, command: readonly string[]): readonly string[] {
    return [...this.nsenterPrefix(nodeId), ...command];
  }

  /** Throws a TypeError for a condition that a switch cannot produce. */
  async set(from: string, to: string, condition: LinkCondition): Promise<void> {
    if (condition.type === 'slow') throw new TypeError('a link between namespaces is cut or open');
    await this.setNeighbor(from, to, condition.type === 'held' ? BLACKHOLE_MAC : this.interfaceOf(to).mac);
  }

  reset(): number {
    return 0;
  }

  async close(): Promise<void> {
    await Promise.all([...this.nodes.values()].map(({ holder }) => holder.kill()));
    if (this.nodes.size > 0) await ip('link', 'del', SWITCH);
  }

  private async attach(nodeId: string, address: string, number: number): Promise<void> {
    const mac = `02:00:00:00:00:${number.toString(16).padStart(2, '0')}`;
    const logFile = join(this.logDir, 'namespaces.log');
    const holder = new NodeProcess(`namespace of ${nodeId}`, ['unshare', '--net', 'sleep', 'infinity'], logFile);
    this.nodes.set(nodeId, { address, mac, holder });
    const veth = `to-${nodeId}`;
    await ip('link', 'add', veth, 'type', 'veth', 'peer', 'name', 'eth0');
    await ip('link', 'set', veth, 'master', SWITCH, 'up');
    // The namespace exists only shortly after its process starts. Until then, the other end would move into its current
    // namespace.
    await until(`${nodeId} has a namespace`, async () => {
      const links = await this.ipIn(nodeId, 'link', 'show', 'type', 'bridge');
      return !links.includes(SWITCH);
    });
    await ip('link', 'set', 'eth0', 'netns', String(holder.pid));
    await this.ipIn(nodeId, 'link', 'set', 'eth0', 'address', mac, 'up');
    await this.ipIn(nodeId, 'addr', 'add', `${address}/24`, 'dev', 'eth0');
    await this.ipIn(nodeId, 'link', 'set', 'lo', 'up');
  }

  private async setNeighbor(from: string, to: string, mac: string): Promise<void> {
    const { address } = this.interfaceOf(to);
    await this.ipIn(from, 'neigh', 'replace', address, 'lladdr', mac, 'nud', 'permanent', 'dev', 'eth0');
  }

  private async ipIn(nodeId: string, ...args: string[]): Promise<string> {
    const [program = '', ...rest] = [...this.nsenterPrefix(nodeId), 'ip', ...args];
    return (await run(program, rest)).stdout;
  }

  private nsenterPrefix(nodeId: string): string[] {
    return ['nsenter', `--net=/proc/${this.interfaceOf(nodeId).holder.pid}/ns/net`];
  }

  private interfaceOf(nodeId: string): NodeInterface {
    const nic = this.nodes.get(nodeId);
    if (nic === undefined) throw new RangeError(`${nodeId} has no interface in this network`);
    return nic;
  }
}

function addressOf(number: number): string {
  return `10.77.0.${number}`;
}

async function ip(...args: string[]): Promise<void> {
  await run('ip', args);
}
