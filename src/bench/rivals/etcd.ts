/**
 * Runs an etcd cluster of real processes and calls its leader's KV service with unary grpc-js calls. Requests are
 * encoded by hand and replies are decoded only as far as needed, which favours etcd.
 */
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { join } from 'node:path';
import { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire';
import { DcacheError } from '../../base/errors.js';
import { freePorts } from '../cluster/free-ports.js';
import { NodeProcess } from '../cluster/node-process.js';
import { makeTempDir, removeTempDir } from '../cluster/temporary-folder.js';
import { untilReady, versionOf, type BenchSystem } from './rival.js';

const PUT = '/etcdserverpb.KV/Put';
const RANGE = '/etcdserverpb.KV/Range';
const STATUS = '/etcdserverpb.Maintenance/Status';
const TIMEOUT_MS = 10_000;
/** The storage quota. A benchmark quickly reaches the default of 2 GiB. */
const QUOTA_BYTES = 8 * 1024 ** 3;

/** Returns the version line of the installed etcd, or undefined if it is not installed. */
export function etcdVersion(): string | undefined {
  return versionOf('etcd');
}

export class EtcdCluster implements BenchSystem {
  readonly name: string;
  readonly version = etcdVersion() ?? '';
  readonly tolerates: number;
  readonly processes: number;
  private readonly folder = makeTempDir('etcd');
  private nodes: NodeProcess[] = [];
  private channels: Client[] = [];
  private leader: Client | undefined;
  private emptyBytes = 0;

  private constructor(nodes: number) {
    this.name = `etcd, ${nodes} nodes`;
    this.processes = nodes;
    this.tolerates = Math.floor((nodes - 1) / 2);
  }

  static async start(nodes: number, signal: AbortSignal): Promise<EtcdCluster> {
    const cluster = new EtcdCluster(nodes);
    try {
      await cluster.startNodes(nodes, signal);
    } catch (error) {
      await cluster.close();
      throw error;
    }
    return cluster;
  }

  get pids(): readonly number[] {
    return this.nodes.map(({ pid }) => pid);
  }

  /** Sets a key. Field 1 of the request is the key and field 2 is the value. */
  async set(key: Uint8Array, value: Uint8Array): Promise<void> {
    await this.call(PUT, new BinaryWriter().uint32(10).bytes(key).uint32(18).bytes(value).finish());
  }

  /** Performs a linearizable read, which is etcd's default. Field 4 of the reply is the number of keys. */
  async get(key: Uint8Array): Promise<boolean> {
    const reply = await this.call(RANGE, new BinaryWriter().uint32(10).bytes(key).finish());
    return fieldOf(new BinaryReader(reply), 4, (reader) => reader.uint64().toString()) === '1';
  }

  async getMany(keys: readonly Uint8Array[]): Promise<number> {
    return (await Promise.all(keys.map((key) => this.get(key)))).filter((found) => found).length;
  }

  /**
   * Returns the size of all nodes' databases without free pages (field 9 of a status reply). This is disk space, not
   * memory.
   */
  async heldBytes(): Promise<number> {
    return (await this.databaseBytes()) - this.emptyBytes;
  }

  async close(): Promise<void> {
    for (const channel of this.channels) channel.close();
    await Promise.all(this.nodes.map((node) => node.kill()));
    removeTempDir(this.folder);
  }

  private async startNodes(nodes: number, signal: AbortSignal): Promise<void> {
    const ports = await freePorts(2 * nodes);
    const addresses = Array.from({ length: nodes }, (_, i) => ({
      name: `etcd${i + 1}`,
      client: `127.0.0.1:${ports[2 * i]}`,
      peer: `http://127.0.0.1:${ports[2 * i + 1]}`,
    }));
    const members = addresses.map(({ name, peer }) => `${name}=${peer}`).join(',');
    this.nodes = addresses.map(({ name, client, peer }) => {
      const data = ['--name', name, '--data-dir', join(this.folder, name), '--log-level', 'error'];
      const quota = ['--quota-backend-bytes', String(QUOTA_BYTES)];
      const clients = ['--listen-client-urls', `http://${client}`, '--advertise-client-urls', `http://${client}`];
      const peers = ['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster', members];
      return new NodeProcess(name, ['etcd', ...data, ...quota, ...clients, ...peers], join(this.folder, `${name}.log`));
    });
    this.channels = addresses.map(({ client }) => openEtcdChannel(client));
    this.leader = await untilReady('etcd', signal, () => findLeader(this.channels));
    this.emptyBytes = await untilReady('etcd', signal, () => this.databaseBytes());
  }

  private async databaseBytes(): Promise<number> {
    const statuses = await Promise.all(this.channels.map((channel) => unary(channel, STATUS, Buffer.alloc(0))));
    const sizes = statuses.map((status) => fieldOf(new BinaryReader(status), 9, (reader) => Number(reader.int64())));
    return sizes.reduce<number>((sum, bytes) => sum + (bytes ?? 0), 0);
  }

  private call(path: string, message: Uint8Array): Promise<Buffer> {
    if (this.leader === undefined) return Promise.reject(new DcacheError('UNREACHABLE', 'etcd has not been started'));
    return unary(this.leader, path, Buffer.from(message.buffer, message.byteOffset, message.byteLength));
  }
}

/** Opens a channel that ignores any proxy set in the environment, which grpc-js would use even for 127.0.0.1. */
export function openEtcdChannel(address: string): Client {
  return new Client(address, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
}

async function findLeader(channels: readonly Client[]): Promise<Client | undefined> {
  for (const channel of channels) {
    const status = await unary(channel, STATUS, Buffer.alloc(0)).catch(() => undefined); // It is not up yet.
    if (status !== undefined && isLeader(status)) return channel;
  }
  return undefined;
}

/**
 * Returns whether a StatusResponse comes from the leader. Field 1 is the header, whose field 2 is the member's id;
 * field 4 is the leader's id.
 */
function isLeader(status: Buffer): boolean {
  const header = fieldOf(new BinaryReader(status), 1, (reader) => reader.bytes());
  const leader = fieldOf(new BinaryReader(status), 4, (reader) => reader.uint64().toString());
  const member = header && fieldOf(new BinaryReader(header), 2, (reader) => reader.uint64().toString());
  return leader !== undefined && leader === member;
}

function fieldOf<T>(reader: BinaryReader, fieldNumber: number, read: (reader: BinaryReader) => T): T | undefined {
  while (reader.pos < reader.len) {
    const [field, type] = reader.tag();
    if (field === fieldNumber) return read(reader);
    reader.skip(type);
  }
  return undefined;
}

function unary(client: Client, path: string, message: Buffer): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const same = (bytes: Buffer): Buffer => bytes;
    const options = { deadline: Date.now() + TIMEOUT_MS };
    client.makeUnaryRequest(path, same, same, message, new Metadata(), options, (error, reply) => {
      if (reply !== undefined && error === null) resolve(reply);
      else reject(error ?? new DcacheError('INTERNAL', 'neither reply nor error'));
    });
  });
}
