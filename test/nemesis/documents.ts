/** Updates JSON documents. An acknowledged update must take effect exactly once, and any other at most once. */
import type { Redis } from 'ioredis';
import type { Prng } from '../../src/base/prng.js';

const DOCUMENTS = 6;

/** The reply to each update that was sent, or undefined if it has failed. An append adds its own index. */
export type Updates = Readonly<Record<'increments' | 'appends', (number | undefined)[]>>;

interface Contents {
  readonly count: number;
  readonly ids: readonly number[];
}

const EMPTY = JSON.stringify({ count: 0, ids: [] } satisfies Contents);

export function findAnomaly({ increments, appends }: Updates, { count, ids }: Contents): string | undefined {
  const counts = increments.filter((reply) => reply !== undefined);
  if (count > increments.length) return 'an increment was repeated';
  if (new Set(counts).size < counts.length || counts.some((reply) => reply > count)) return 'an increment was lost';
  if (new Set(ids).size < ids.length) return 'an append was repeated';
  return appends.some((length, id) => length !== undefined && ids[length - 1] !== id)
    ? 'an append was lost'
    : undefined;
}

export class Documents {
  anomaly: string | undefined;
  /** The number of acknowledged updates. */
  done = 0;
  private readonly documents: readonly (Updates & { readonly key: string })[];
  private readonly prng: Prng;

  constructor(prefix: string, prng: Prng) {
    this.documents = Array.from({ length: DOCUMENTS }, (_, i) => ({
      key: `${prefix}document ${i}`,
      increments: [],
      appends: [],
    }));
    this.prng = prng;
  }

  async update(client: Redis): Promise<void> {
    const { key, increments, appends } = this.prng.pick(this.documents);
    if (increments.length + appends.length === 0) await client.call('JSON.SET', key, '$', EMPTY, 'NX');
    const replies = this.prng.pick([increments, appends]);
    const id = replies.push(undefined) - 1;
    const reply =
      replies === appends
        ? client.call('JSON.ARRAPPEND', key, 'ids', id)
        : client.call('JSON.NUMINCRBY', key, 'count', 1);
    replies[id] = Number(await reply);
    this.done++;
  }

  /** Call it after the last update. */
  async audit(client: Redis): Promise<void> {
    for (const document of this.documents) {
      const text = ((await client.call('JSON.GET', document.key)) as string | null) ?? EMPTY;
      const anomaly = findAnomaly(document, JSON.parse(text) as Contents);
      if (anomaly !== undefined) this.anomaly ??= `${anomaly}: ${text} after ${JSON.stringify(document)}`;
    }
  }
}
