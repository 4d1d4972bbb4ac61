/** Defines the operations that every benchmarked system supports, and implements them for dcache. */
import { DcacheClient } from '../../client/client.js';
import { bufferCodec } from '../../client/codec.js';
import type { ClientCredentials } from '../../net/security/client-dialer.js';

export interface CacheConnection {
  /** Reads a key and returns whether it exists. */
  get(key: Buffer): Promise<boolean>;
  set(key: Buffer, value: Buffer): Promise<void>;
  /** Reads the keys and returns how many of them exist. */
  getMany(keys: readonly Buffer[]): Promise<number>;
  close(): Promise<void>;
}

export class DcacheConnection implements CacheConnection {
  readonly client: DcacheClient<Buffer>;

  constructor(endpoints: readonly string[], timeoutMs: number, credentials: ClientCredentials = {}) {
    this.client = new DcacheClient({ endpoints, timeoutMs, codec: bufferCodec, ...credentials });
  }

  async get(key: Buffer): Promise<boolean> {
    return (await this.client.get(key)) !== undefined;
  }

  async set(key: Buffer, value: Buffer): Promise<void> {
    await this.client.set(key, value);
  }

  async getMany(keys: readonly Buffer[]): Promise<number> {
    return (await this.client.mget(keys)).filter((value) => value !== undefined).length;
  }

  close(): Promise<void> {
    return this.client.close();
  }
}
