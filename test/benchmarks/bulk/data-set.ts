/** Generates the entries of the bulk benchmark, loads them in pipelines to their primaries, and checks a server for them. */
import type { Redis } from 'ioredis';
import { slotOf } from '../../../src/base/slots.js';
import { RedisSocket, request } from '../../support/redis-socket.js';
import { SyntheticValues } from '../compression/synthetic-values.js';
import { type EntrySize, keyOf, valueOf } from '../ecc/entries.js';
import { slotOwners } from '../redis/systems.js';
import type { BenchCluster } from '../shared/bench-cluster.js';

/** Compressible values repeat after this many bytes, which is far more than a dictionary holds. */
const TEXT_BYTES = 16 * 2 ** 20;
const PIPELINE_BYTES = 256 * 1024;
const CHECKED_KEYS = 1_000;

export class DataSet {
  readonly count: number;
  readonly bytes: number;
  private readonly size: EntrySize;
  private readonly texts: readonly Buffer[] | undefined;

  constructor(mib: number, valueBytes: number, isCompressible: boolean) {
    this.size = { keyBytes: 16, valueBytes };
    this.count = Math.ceil((mib * 2 ** 20) / valueBytes);
    this.bytes = this.count * valueBytes;
    const made = new SyntheticValues(1);
    const text = (): Buffer => {
      let sessions = '';
      while (sessions.length < valueBytes) sessions += made.next('sessions');
      return Buffer.alloc(valueBytes, sessions);
    };
    this.texts = isCompressible ? Array.from({ length: Math.ceil(TEXT_BYTES / valueBytes) }, text) : undefined;
  }

  async load(cluster: BenchCluster): Promise<void> {
    const slots = await slotOwners(cluster);
    const owners = new Uint8Array(this.count).map((_, n) => slots[slotOf(keyOf(this.size, n))] ?? 0);
    const [plain] = cluster.connectRedis(1);
    const perPipeline = Math.ceil(PIPELINE_BYTES / (this.size.valueBytes + 64));
    const loadNode = async (id: string, owner: number): Promise<void> => {
      const socket = await RedisSocket.open(cluster.planOf(id).redisCluster);
      try {
        for (let n = 0; n < this.count;) {
          const numbers: number[] = [];
          for (; n < this.count && numbers.length < perPipeline; n++) if (owners[n] === owner) numbers.push(n);
          socket.send(Buffer.concat(numbers.map((each) => request('SET', ...this.entry(each)))));
          // The plain port follows a primary that has moved, and fails for any other reason.
          for (const each of numbers) if ((await socket.reply()) !== '+OK\r\n') await plain?.set(...this.entry(each));
        }
      } finally {
        socket.close();
      }
    };
    await Promise.all(cluster.founders.map(loadNode));
  }

  /** Rejects unless the server has the number of keys, and the values of a sample. */
  async check(name: string, server: Redis): Promise<void> {
    const keys = await server.dbsize();
    if (keys !== this.count) throw new Error(`${name} has ${keys} keys instead of ${this.count}`);
    for (let n = 0; n < this.count; n += Math.ceil(this.count / CHECKED_KEYS)) {
      const [key, value] = this.entry(n);
      if ((await server.getBuffer(key))?.equals(value) !== true)
        throw new Error(`${name} has a wrong value for key ${n}`);
    }
  }

  private entry(n: number): [key: Buffer, value: Buffer] {
    return [keyOf(this.size, n), this.texts?.[n % this.texts.length] ?? valueOf(this.size, n)];
  }
}
