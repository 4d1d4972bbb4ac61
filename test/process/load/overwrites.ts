/**
 * Overwrites random keys of a filled cluster with incompressible values of varying sizes, so that their records go into
 * holes. Each value names its generation, from which a reader recomputes all its bytes.
 */
import { asDcacheError } from '../../../src/base/errors.js';
import type { DcacheClient } from '../../../src/client/client.js';
import { noise } from '../../support/noise.js';
import { seededRandom } from '../../support/seeds.js';
import { until } from '../../support/until.js';
import { rest } from './pace.js';

/** The mean size of a value. Sizes differ from it by up to an eighth. */
export const OVERWRITTEN_BYTES = 4_096;
const LANES = 16;
/** An unthrottled load would starve the nodes on a small machine. */
const PAUSE_MS = 20;

type Client = Pick<DcacheClient<Buffer>, 'get' | 'set'>;

export class Overwrites {
  /** The number of acknowledged overwrites, and of those that were refused for lack of memory. */
  acknowledged = 0;
  refusedAsFull = 0;
  /** The generations that each key may have: its last acknowledged one, and any whose outcome is unknown. */
  private readonly keys: { generation: number; readonly inDoubt: number[] }[] = [];
  private readonly client: Client;
  private readonly random = seededRandom();
  private generation = 0;
  private lanes: readonly Promise<void>[] = [];
  private isStopped = false;

  constructor(client: Client) {
    this.client = client;
  }

  /** Adds keys. Call it before `start`. */
  async fill(count: number): Promise<void> {
    const first = this.keys.length;
    for (let i = 0; i < count; i++) this.keys.push({ generation: 0, inDoubt: [] });
    await inLanes(first, this.keys.length, (index) => this.client.set(keyOf(index), valueOf(index, 0)));
  }

  start(): void {
    this.lanes = Array.from({ length: LANES }, (_, lane) => this.overwrite(lane));
  }

  /** Waits until this share of the keys has been overwritten, counting from now. */
  async untilOverwritten(share: number): Promise<void> {
    const goal = this.acknowledged + share * this.keys.length;
    await until(`${share} of the keys are overwritten`, () => this.acknowledged >= goal);
  }

  /** Resolves when no request is in flight. */
  async stop(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.lanes);
  }

  /** Reads all keys, and describes those with a wrong value. Call it after `stop`. */
  async violations(): Promise<readonly string[]> {
    const found: string[] = [];
    await inLanes(0, this.keys.length, async (index) => {
      const { generation, inDoubt } = this.keys[index]!;
      const value = await this.client.get(keyOf(index));
      if ([generation, ...inDoubt].some((each) => value?.equals(valueOf(index, each)) === true)) return;
      const is = value === undefined ? 'is missing' : `has ${value.length} bytes of generation ${value.readUInt32LE()}`;
      found.push(`${keyOf(index)} ${is}, but generation ${generation} was acknowledged`);
    });
    return found;
  }

  /** Each lane has its own keys, so the writes to a key do not overlap. */
  private async overwrite(lane: number): Promise<void> {
    while (!this.isStopped) {
      const index = lane + LANES * Math.floor(this.random() * Math.floor(this.keys.length / LANES));
      const [key, generation, askedAtMs] = [this.keys[index]!, ++this.generation, performance.now()];
      try {
        await this.client.set(keyOf(index), valueOf(index, generation));
        key.generation = generation;
        this.acknowledged++;
      } catch (error) {
        const { code, outcome } = asDcacheError(error);
        if (outcome === 'unknown') key.inDoubt.push(generation);
        if (code === 'STORE_FULL') this.refusedAsFull++;
      }
      await rest(PAUSE_MS, askedAtMs);
    }
  }
}

function keyOf(index: number): string {
  return `overwritten:${index}`;
}

function valueOf(index: number, generation: number): Buffer {
  const spread = OVERWRITTEN_BYTES / 4;
  const length = OVERWRITTEN_BYTES - spread / 2 + ((Math.imul(index + 31 * generation, 0x9e3779b1) >>> 0) % spread);
  const value = noise(`${index} ${generation}`, length);
  value.writeUInt32LE(generation);
  return value;
}

async function inLanes(from: number, to: number, work: (index: number) => Promise<unknown>): Promise<void> {
  let next = from;
  const lane = async (): Promise<void> => {
    while (next < to) await work(next++);
  };
  await Promise.all(Array.from({ length: 4 * LANES }, lane));
}
