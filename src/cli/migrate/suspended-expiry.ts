/**
 * Keeps keys and hash fields from expiring while old commands are replayed, since one of those may still extend their
 * TTL. Times that are near are shifted into a window decades ahead, and shifted back when the replay has caught up.
 */
import { DcacheError } from '../../base/errors.js';
import { DATABASES } from '../../store/databases.js';
import type { Question } from '../redis-source/connection.js';
import type { LeftOut } from '../../base/left-out.js';
import type { MapExpiry } from './rewrite-expiry.js';
import type { Target } from './target.js';

const DAY_MS = 86_400_000;
/** No replay takes this long, so later times stay as they are. */
const WINDOW_MS = 7 * DAY_MS;
/** This is about 83 years, which is below the longest TTL, and no round number that applications would choose. */
const SHIFT_MS = 30_411 * DAY_MS;
const PAGE_ITEMS = 1_000;

type Page = readonly [cursor: Buffer, items: Buffer[]];

export class SuspendedExpiry {
  /** The number of SWAPDB commands, which may take shifted times past a running scan. */
  swaps = 0;
  /** Callers only read it. */
  state: 'suspended' | 'resuming' | 'resumed' = 'suspended';
  private readonly target: Target;
  private readonly leftOut: LeftOut;
  private readonly startMs = Date.now();
  private readonly hasShifted = { keys: false, fields: false };

  constructor(target: Target, leftOut: LeftOut) {
    this.target = target;
    this.leftOut = leftOut;
  }

  get isResumed(): boolean {
    return this.state === 'resumed';
  }

  readonly map: MapExpiry = (atMs, isField) => {
    if (!this.isResumed && this.isShifted(atMs)) {
      this.leftOut.add(
        'metadata',
        Buffer.from(new Date(atMs).toISOString()),
        'this expiry time became up to a week later',
      );
      return this.startMs + SHIFT_MS + WINDOW_MS;
    }
    if (this.state !== 'suspended' || atMs >= this.startMs + WINDOW_MS) return atMs;
    this.hasShifted[isField ? 'fields' : 'keys'] = true;
    return Math.max(atMs, this.startMs) + SHIFT_MS;
  };

  /** Restores all shifted times. The replay may go on meanwhile, but nothing else may write. */
  async resume(signal?: AbortSignal): Promise<void> {
    this.state = 'resuming';
    for (let mayRemain = true; mayRemain;) {
      const { swaps } = this;
      for (let database = 0; database < DATABASES; database++) {
        if (this.hasShifted.keys) await this.scan(database, 'keys', signal);
        if (this.hasShifted.fields) await this.scan(database, 'fields', signal);
      }
      mayRemain = this.swaps !== swaps;
    }
    this.state = 'resumed';
  }

  private isShifted(atMs: unknown): boolean {
    const offsetMs = Number(atMs) - SHIFT_MS - this.startMs;
    return offsetMs >= 0 && offsetMs < WINDOW_MS;
  }

  private async scan(database: number, of: 'keys' | 'fields', signal: AbortSignal | undefined): Promise<void> {
    const filter = of === 'fields' ? ['TYPE', 'hash'] : [];
    let cursor = '0';
    do {
      signal?.throwIfAborted();
      await this.target.exclusively(async () => {
        const [page] = await this.ask(database, [['scanBuffer', cursor, 'COUNT', PAGE_ITEMS, ...filter]]);
        const [next, keys] = page as Page;
        cursor = next.toString();
        return of === 'keys' ? this.restoreKeys(database, keys) : this.restoreFields(database, keys);
      });
    } while (cursor !== '0');
  }

  private async restoreKeys(database: number, keys: readonly Buffer[]): Promise<void> {
    const times = await this.ask(
      database,
      keys.map((key) => ['pexpiretime', key]),
    );
    const writes = keys.flatMap((key, i): Question[] =>
      this.isShifted(times[i]) ? [['pexpireat', key, Number(times[i]) - SHIFT_MS]] : [],
    );
    await this.ask(database, writes);
  }

  private async restoreFields(database: number, keys: readonly Buffer[]): Promise<void> {
    for (let open = keys.map((key) => ({ key, cursor: '0' })); open.length > 0;) {
      const pages = await this.ask(
        database,
        open.map(({ key, cursor }) => ['hscanBuffer', key, cursor, 'COUNT', PAGE_ITEMS, 'NOVALUES']),
      );
      const read = open.map(({ key }, i) => {
        const [next, names] = pages[i] as Page;
        return { key, cursor: next.toString(), names };
      });
      const filled = read.filter(({ names }) => names.length > 0);
      const times = await this.ask(
        database,
        filled.map(({ key, names }) => ['call', 'HPEXPIRETIME', key, 'FIELDS', names.length, names]),
      );
      const writes = filled.flatMap(({ key, names }, i) =>
        names.flatMap((name, j): Question[] => {
          const atMs = (times[i] as number[])[j] ?? -1;
          return this.isShifted(atMs) ? [['call', 'HPEXPIREAT', key, atMs - SHIFT_MS, 'FIELDS', 1, name]] : [];
        }),
      );
      await this.ask(database, writes);
      open = read.filter(({ cursor }) => cursor !== '0');
    }
  }

  private async ask(database: number, questions: readonly Question[]): Promise<unknown[]> {
    const replies = questions.length === 0 ? [] : await this.target.ask(database, questions);
    const failure = replies.find((reply) => reply instanceof Error);
    if (failure === undefined) return replies;
    throw new DcacheError('INVALID_ARGUMENT', `the expiry times could not be restored: ${failure.message}`);
  }
}
