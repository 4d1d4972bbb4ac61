/**
 * Puts a TCP proxy in front of every port of every node, so that the link between two nodes can be cut, slowed or
 * reset, in one or both directions, while both still talk to other nodes and to clients. Nodes advertise the proxy's
 * address and never learn each other's real one.
 *
 * The origin of a connection is the process that holds its other end (Linux only). The lookup is slow, so it runs only
 * while a link of the destination node is disturbed; the connection is held until it completes. A cut holds back the
 * bytes of all connections between the two nodes, whichever side opened them, as packet loss does to TCP: bytes in
 * flight arrive when the cut heals, unless either side has given up by then.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { DcacheError } from '../../base/errors.js';
import { type LinkCondition, LinkFlow, OPEN } from './link-flow.js';
import type { ClusterNetwork } from './network.js';
import type { NodeAddresses } from './node-addresses.js';

const HELD: LinkCondition = { type: 'held' };
const NO_NODE = Symbol('no node');
/** Connections opened within this interval are looked up in one batch. */
const BATCH_MS = 5;

interface Connection {
  /**
   * The node that opened the connection, NO_NODE for any other process such as a client, or undefined if not looked up
   * yet.
   */
  from: string | typeof NO_NODE | undefined;
  readonly to: string;
  readonly near: Socket;
  /** The traffic that `from` sends. */
  readonly outbound: LinkFlow;
  /** The traffic that `from` receives. */
  readonly inbound: LinkFlow;
}

export class LinkProxies implements ClusterNetwork {
  private pidsOf: () => ReadonlyMap<string, number> = () => new Map();
  private readonly servers: Server[] = [];
  private readonly connections = new Set<Connection>();
  /** The conditions of the links that are not open, keyed by "from>to". */
  private readonly conditions = new Map<string, LinkCondition>();
  private batchTimer: NodeJS.Timeout | undefined;

  /** Throws INVALID_ARGUMENT on platforms where the origin of a connection cannot be determined. */
  static requirePlatformSupport(): void {
    if (process.platform === 'linux') return;
    throw new DcacheError(
      'INVALID_ARGUMENT',
      `--cut works only on Linux, not on ${process.platform}: it needs a loopback address for each node, and ` +
        '/proc. Use --pause instead',
    );
  }

  hostsOf(number: number): Pick<NodeAddresses, 'host' | 'advertisedHost'> {
    return { host: `127.0.1.${number}`, advertisedHost: `127.0.2.${number}` };
  }

  commandAt(_nodeId: string, command: readonly string[]): readonly string[] {
    return command;
  }

  async open(addresses: readonly NodeAddresses[], pids: () => ReadonlyMap<string, number>): Promise<void> {
    this.pidsOf = pids;
    for (const address of addresses) {
      for (const port of [address.clientPort, address.controlPort, address.dataPort]) {
        const server = createServer({ pauseOnConnect: true, allowHalfOpen: true }, (near) =>
          this.accept(address, port, near),
        );
        await new Promise<void>((resolve, reject) => {
          server.once('error', reject);
          server.listen({ host: address.advertisedHost, port }, resolve);
        });
        this.servers.push(server);
      }
    }
  }

  set(from: string, to: string, condition: LinkCondition): Promise<void> {
    if (condition.type === 'open') this.conditions.delete(`${from}>${to}`);
    else this.conditions.set(`${from}>${to}`, condition);
    this.lookUp();
    for (const connection of this.connections) this.applyConditions(connection);
    return Promise.resolve();
  }

  reset(one: string, other: string): number {
    this.lookUp((to) => to === one || to === other);
    const between = [...this.connections].filter(
      ({ from, to }) => (from === one && to === other) || (from === other && to === one),
    );
    for (const { near } of between) near.resetAndDestroy();
    return between.length;
  }

  async close(): Promise<void> {
    clearTimeout(this.batchTimer);
    for (const { near } of this.connections) near.destroy();
    await Promise.all(this.servers.map((server) => new Promise((resolve) => server.close(resolve))));
  }

  private accept({ nodeId, host }: NodeAddresses, port: number, near: Socket): void {
    const upstream = connect({ host, port, allowHalfOpen: true });
    near.setNoDelay(true);
    upstream.setNoDelay(true);
    const connection: Connection = {
      from: undefined,
      to: nodeId,
      near,
      outbound: new LinkFlow(near, upstream),
      inbound: new LinkFlow(upstream, near),
    };
    this.connections.add(connection);
    near.on('close', () => this.connections.delete(connection));
    this.applyConditions(connection);
  }

  private applyConditions(connection: Connection): void {
    const { from, to, outbound, inbound } = connection;
    if (from === undefined && this.hasFault(to)) {
      outbound.set(HELD);
      inbound.set(HELD);
      this.batchTimer ??= setTimeout(() => {
        this.lookUp();
        for (const each of this.connections) this.applyConditions(each);
      }, BATCH_MS);
      return;
    }
    const node = typeof from === 'string' ? from : '';
    outbound.set(this.conditions.get(`${node}>${to}`) ?? OPEN);
    inbound.set(this.conditions.get(`${to}>${node}`) ?? OPEN);
  }

  /** Looks up the originator of each connection for which it matters and is not yet known. */
  private lookUp(isRelevant = (to: string): boolean => this.hasFault(to)): void {
    clearTimeout(this.batchTimer);
    this.batchTimer = undefined;
    const unknown = [...this.connections].filter(({ from, to }) => from === undefined && isRelevant(to));
    if (unknown.length === 0) return;
    const owners = ownersOf(
      unknown.map(({ near }) => near),
      this.pidsOf(),
    );
    for (const connection of unknown) connection.from = owners.get(connection.near) ?? NO_NODE;
  }

  private hasFault(nodeId: string): boolean {
    return [...this.conditions.keys()].some((link) => link.split('>').includes(nodeId));
  }
}

const MAX_READ_ATTEMPTS = 3;

/**
 * Finds the local processes that hold the other ends of connections, using the kernel's tables (/proc, Linux only).
 *
 * Maps each of `sockets` to the name in `pids` of the process that holds its other end, and omits sockets that no such
 * process holds. On a machine with many processes, reading the tables takes tens of milliseconds regardless of the
 * number of sockets, so batch the lookups.
 */
function ownersOf(sockets: readonly Socket[], pids: ReadonlyMap<string, number>): Map<Socket, string> {
  const inodes = inodesOf(sockets.map(peerSocketKey));
  const names = new Map<string, string>();
  for (const [name, pid] of pids) for (const inode of inodesHeldBy(pid)) names.set(inode, name);
  return new Map(
    sockets.flatMap((socket) => {
      const name = names.get(inodes.get(peerSocketKey(socket)) ?? '');
      return name === undefined ? [] : [[socket, name] as const];
    }),
  );
}

/**
 * Returns socket inodes by address. The kernel's table is read in chunks and can omit established connections if others
 * open or close between two chunks, so it is read again when an address is missing. An end that has closed stays
 * missing.
 */
function inodesOf(addresses: readonly string[]): ReadonlyMap<string, string> {
  const inodes = inodesByAddress();
  for (let i = 1; i < MAX_READ_ATTEMPTS && !addresses.every((address) => inodes.has(address)); i++) {
    for (const [address, inode] of inodesByAddress()) inodes.set(address, inode);
  }
  return inodes;
}

/**
 * Parses /proc/net/tcp. Each line holds: number, local address, remote address, state, queues, timer, retransmissions,
 * user, timeouts, inode.
 */
function inodesByAddress(): Map<string, string> {
  const lines = readFileSync('/proc/net/tcp', 'utf8').trim().split('\n').slice(1);
  const ends = lines
    .map((line) => line.trim().split(/\s+/))
    .map((fields) => [`${fields[1]} ${fields[2]}`, fields[9] ?? '']);
  // A reused port also lists closed connections, which have no inode.
  return new Map(ends.filter(([, inode]) => inode !== '0') as [string, string][]);
}

/**
 * Formats the other end of a connection as in the kernel's table: its address, then ours, each as reversed bytes and a
 * port in hexadecimal.
 */
function peerSocketKey({ remoteAddress = '', remotePort = 0, localAddress = '', localPort = 0 }: Socket): string {
  return `${kernelAddress(remoteAddress, remotePort)} ${kernelAddress(localAddress, localPort)}`;
}

function kernelAddress(address: string, port: number): string {
  const hex = (n: number, digits: number): string => n.toString(16).toUpperCase().padStart(digits, '0');
  const bytes = address.split('.').reverse();
  return `${bytes.map((byte) => hex(Number(byte), 2)).join('')}:${hex(port, 4)}`;
}

function inodesHeldBy(pid: number): string[] {
  const folder = `/proc/${pid}/fd`;
  try {
    return readdirSync(folder).flatMap((fd) => /^socket:\[(\d+)\]$/.exec(linkOf(`${folder}/${fd}`))?.[1] ?? []);
  } catch {
    return []; // The process has exited.
  }
}

function linkOf(file: string): string {
  try {
    return readlinkSync(file);
  } catch {
    return ''; // The descriptor was closed after the listing.
  }
}
