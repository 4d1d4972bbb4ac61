/** Finds the primaries behind an address, which is that of a single server, a Sentinel or a node of a Redis Cluster. */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { nameOf, type RedisAddress } from './address.js';
import { RedisConnection } from './connection.js';
import { replyProblem } from './problems.js';
import { fieldIn } from './reply-fields.js';

export interface Shard {
  readonly address: RedisAddress;
  /** The inclusive slot ranges in ascending order, or none unless the server is part of a cluster. */
  readonly slots: readonly (readonly [first: number, last: number])[];
}

export interface SentinelOptions {
  readonly masterName?: string | undefined;
  /** The password of the Sentinels, if it differs from that of the primary. It is empty if they have none. */
  readonly password?: string | undefined;
}

type SlotNode = readonly [host: string | null, port: number];
/** A slot range with its primary and replicas, as returned by CLUSTER SLOTS. */
type SlotRow = readonly [first: number, last: number, primary: SlotNode, ...replicas: SlotNode[]];

const FILES_REMEDY = 'use the RDB files of all primaries';

export class Topology {
  readonly address: RedisAddress;
  readonly timeoutMs: number;
  private readonly sentinel: SentinelOptions;
  /** The servers that can be asked, by name. Those that the first one has named stand in for it. */
  private readonly seeds = new Map<string, RedisAddress>();

  constructor(address: RedisAddress, timeoutMs: number, sentinel: SentinelOptions = {}) {
    this.address = address;
    this.timeoutMs = timeoutMs;
    this.sentinel = sentinel;
    this.addSeed(address);
  }

  /** Returns the current primaries, in the order of their first slots. */
  async shards(): Promise<readonly Shard[]> {
    let failure: DcacheError | undefined;
    for (const [name, seed] of Array.from(this.seeds)) {
      let connection: RedisConnection | undefined;
      try {
        connection = await RedisConnection.open(seed, this.timeoutMs);
        return await this.shardsAt(connection, seed);
      } catch (error) {
        failure ??= asDcacheError(error);
        // A failed seed is tried last next time.
        this.seeds.delete(name);
        this.seeds.set(name, seed);
      } finally {
        connection?.close();
      }
    }
    throw asDcacheError(failure);
  }

  /** Connects to a primary. The address that a cluster reports may be reachable only from inside it. */
  async connect({ address }: Shard): Promise<RedisConnection> {
    try {
      return await RedisConnection.open(address, this.timeoutMs);
    } catch (error) {
      if (nameOf(address) === nameOf(this.address)) throw error;
      const { code, message } = asDcacheError(error);
      throw new DcacheError(code, `${message}. ${nameOf(this.address)} lists it as a primary`, { cause: error });
    }
  }

  private addSeed(address: RedisAddress): void {
    const { password } = this.sentinel;
    this.seeds.set(nameOf(address), {
      ...address,
      ...(password !== undefined && { user: '', password }),
      database: undefined,
    });
  }

  private async shardsAt(connection: RedisConnection, seed: RedisAddress): Promise<readonly Shard[]> {
    const rows = await fetchSlots(connection);
    if (rows.length === 0) return [{ address: await this.primaryAt(connection), slots: [] }];
    // A node that does not know its own name leaves it out.
    const addressOf = ([host, port]: SlotNode): RedisAddress => ({ ...this.address, host: host || seed.host, port });
    const shards = new Map<string, { address: RedisAddress; slots: [number, number][] }>();
    for (const [first, last, primary, ...replicas] of rows.toSorted((a, b) => a[0] - b[0])) {
      const address = addressOf(primary);
      const shard = shards.get(nameOf(address)) ?? { address, slots: [] };
      shards.set(nameOf(address), shard);
      shard.slots.push([first, last]);
      for (const node of [primary, ...replicas]) this.addSeed(addressOf(node));
    }
    return [...shards.values()];
  }

  private async primaryAt(connection: RedisConnection): Promise<RedisAddress> {
    const { masterName } = this.sentinel;
    const [masters] = await connection.sendAll([['call', 'SENTINEL', 'MASTERS']]);
    if (!Array.isArray(masters)) {
      if (masterName === undefined) return this.address;
      throw new DcacheError('INVALID_ARGUMENT', `--master-name needs a Sentinel, and ${connection.name} is none`);
    }
    const names = masters.map((master) => String(fieldIn(master, 'name')));
    // A dcache node also lists an alias of its names.
    const isOnly = names.filter((each) => each !== `${names[0]}-any`).length === 1;
    const name = masterName ?? (isOnly ? names[0] : undefined);
    if (name === undefined || !names.includes(name)) {
      const monitored = `the Sentinel ${connection.name} monitors ${names.join(', ') || 'nothing'}`;
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `${monitored}; choose one with --master-name, which \`dcache migrate\` and \`dcache estimate\` have`,
      );
    }
    const [host, port] = (await connection.sendOne(['call', 'SENTINEL', 'GET-MASTER-ADDR-BY-NAME', name])) as [
      string,
      string,
    ];
    for (const other of (await connection.sendOne(['call', 'SENTINEL', 'SENTINELS', name])) as unknown[])
      this.addSeed({ ...this.address, host: String(fieldIn(other, 'ip')), port: Number(fieldIn(other, 'port')) });
    return { ...this.address, host, port: Number(port) };
  }
}

/** Returns a text that changes when slots move between shards, but not at a failover. */
export function slotLayoutOf(shards: readonly Shard[]): string {
  return JSON.stringify(shards.map(({ slots }) => slots));
}

/** Returns ranges that cover all slots, or none if the server is not a cluster. Rejects if shards may be missing. */
async function fetchSlots(connection: RedisConnection): Promise<readonly SlotRow[]> {
  const { name } = connection;
  const [reply] = await connection.sendAll([['cluster', 'SLOTS']]);
  if (reply instanceof Error && !/^(?:ERR|NOPERM)/.test(reply.message)) throw replyProblem(name, reply);
  const rows = reply instanceof Error ? [] : (reply as SlotRow[]);
  if (rows.length === 0 && !(await isCluster(connection))) return [];
  if (reply instanceof Error) {
    if (reply.message.startsWith('NOPERM')) throw replyProblem(name, reply);
    const problem = `${name} is one node of a Redis Cluster, and refuses CLUSTER SLOTS, which lists the others`;
    throw new DcacheError('INVALID_ARGUMENT', `${problem}; enable that command, or ${FILES_REMEDY}`);
  }
  const covered = rows.reduce((sum, [first, last]) => sum + last + 1 - first, 0);
  if (covered >= SLOT_COUNT) return rows;
  const problem = `${name} knows the owners of only ${covered} of ${SLOT_COUNT} slots, so keys could be missed`;
  throw new DcacheError('UNREACHABLE', `${problem}; try again when all slots are assigned, or ${FILES_REMEDY}`);
}

/** Detects cluster mode without CLUSTER. Old servers lack HELLO, and any command may be renamed. */
async function isCluster(connection: RedisConnection): Promise<boolean> {
  const [hello] = await connection.sendAll([['call', 'HELLO']]);
  const mode = fieldIn(hello, 'mode');
  if (mode !== undefined) return mode === 'cluster';
  const enabled = (await connection.info('cluster')).get('cluster_enabled');
  if (enabled !== undefined) return enabled === '1';
  // These keys are in different slots, so every node of a cluster refuses them together.
  const probes = await connection.sendAll([
    ['exists', 'a', 'b'],
    ['pttl', 'a'],
    ['pttl', 'b'],
  ]);
  return probes.some((reply) => reply instanceof Error && /^(?:CROSSSLOT|MOVED|CLUSTERDOWN) /.test(reply.message));
}
