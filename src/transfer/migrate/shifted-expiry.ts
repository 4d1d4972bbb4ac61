/**
 * Stands in for the pause of expiry for a user who lacks the admin role, and so may not pause it. All times are
 * shifted alike into a distant window, which keeps their order, and are shifted back when the replay has ended. The
 * times of hash fields within the payload of RESTORE are not shifted.
 */
import { DcacheError } from '../../base/errors.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { DATABASES } from '../../protocol/databases.js';
import type { RedisCall } from '../redis-source/connection.js';
import type { Target } from './target.js';
import type { MapExpiry } from './rewrite-expiry.js';

/** Times after the year 2286 stay as they are. */
const WINDOW_MS = 1e13;
/** The window lies between the year 9999, which applications use for "never", and the latest time that can be stored. */
const SHIFT_MS = 26e13;
const PAGE_ITEMS = 1_000;

type Page = readonly [cursor: Buffer, items: Buffer[]];

export class ShiftedExpiry {
  private readonly target: Target;
  private readonly omissions: OmissionReport;
  private readonly hasShifted = { keys: false, fields: false };

  constructor(target: Target, omissions: OmissionReport) {
    this.target = target;
    this.omissions = omissions;
  }

  readonly shift: MapExpiry = (atMs, isField) => {
    if (this.isShifted(atMs)) {
      this.omissions.add('metadata', Buffer.from(new Date(atMs).toISOString()), 'this expiry time became later');
      return SHIFT_MS + WINDOW_MS;
    }
    if (atMs >= WINDOW_MS) return atMs;
    this.hasShifted[isField ? 'fields' : 'keys'] = true;
    return Math.max(atMs, 0) + SHIFT_MS;
  };

  check(): Promise<void> {
    return Promise.resolve();
  }

  /** Restores all shifted times. Nothing else may write meanwhile. */
  async resume(): Promise<void> {
    for (let database = 0; database < DATABASES; database++) {
      if (this.hasShifted.keys) await this.scan(database, 'keys');
      if (this.hasShifted.fields) await this.scan(database, 'fields');
    }
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  private isShifted(atMs: unknown): boolean {
    const offsetMs = Number(atMs) - SHIFT_MS;
    return offsetMs >= 0 && offsetMs < WINDOW_MS;
  }

  private async scan(database: number, of: 'keys' | 'fields'): Promise<void> {
    const filter = of === 'fields' ? ['TYPE', 'hash'] : [];
    let cursor = '0';
    do {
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
    const writes = keys.flatMap((key, i): RedisCall[] =>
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
        names.flatMap((name, j): RedisCall[] => {
          const atMs = (times[i] as number[])[j] ?? -1;
          return this.isShifted(atMs) ? [['call', 'HPEXPIREAT', key, atMs - SHIFT_MS, 'FIELDS', 1, name]] : [];
        }),
      );
      await this.ask(database, writes);
      open = read.filter(({ cursor }) => cursor !== '0');
    }
  }

  private async ask(database: number, redisCalls: readonly RedisCall[]): Promise<unknown[]> {
    const replies = redisCalls.length === 0 ? [] : await this.target.ask(database, redisCalls);
    const failure = replies.find((reply) => reply instanceof Error);
    if (failure === undefined) return replies;
    throw new DcacheError('INVALID_ARGUMENT', `the expiry times could not be restored: ${failure.message}`);
  }
}
