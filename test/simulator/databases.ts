/**
 * Checks Redis databases. Each client has a value that it moves between databases, and thus between slots, and keys in
 * a database that all clients flush.
 *
 * The copy is written before the source is deleted, so the value always exists somewhere, whatever fails in between. A
 * flush deletes what was set before it, and nothing in other databases.
 */
import { DcacheError } from '../../src/base/errors.js';
import type { Prng } from '../../src/base/prng.js';
import { keyIn } from '../../src/core/store/databases.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../src/core/store/requests.js';
import { transferInSteps } from '../../src/redis/fallback/index.js';
import type { Ask, KvAnswer } from '../../src/service/ask.js';
import type { Coverage } from './coverage.js';

/** A name has the same slot in databases 0 and 1. */
const DATABASES = [0, 1, 8, 13];
const FLUSHED = 4;

export class DatabaseChecker {
  private readonly fail: (invariant: string, details: string) => void;
  private readonly reach: Coverage;
  private readonly mayBeMissed: boolean;
  /** The names of the clients whose value exists. */
  private readonly started = new Set<string>();
  private flushes = 0;

  /** @param mayBeMissed Whether values may be evicted, or lost in a declared loss. */
  constructor(mayBeMissed: boolean, reach: Coverage, fail: DatabaseChecker['fail']) {
    this.mayBeMissed = mayBeMissed;
    this.reach = reach;
    this.fail = fail;
  }

  /** Performs one action of the client, with all its requests. Rejects with a DcacheError if a node does not reply. */
  async perform(client: string, prng: Prng, ask: Ask): Promise<void> {
    const keys = DATABASES.map((database) => Buffer.from(keyIn(database, Buffer.from(`value of ${client}`))));
    if (!this.started.has(client)) {
      await ask(setOf(keys[0]!));
      this.started.add(client);
    } else if (prng.chance(1, 3)) await this.flush(client, ask);
    else {
      await this.move(prng.pick(keys), prng.pick(keys), prng.chance(1, 2), ask);
      const found = await Promise.all(keys.map((key) => ask({ type: 'get', key })));
      if (this.mayBeMissed || found.some(exists)) return;
      this.fail('a key that moves is always there', `the value of ${client} is in no database`);
    }
  }

  private async move(from: Buffer, to: Buffer, replaces: boolean, ask: Ask): Promise<void> {
    try {
      const outcome = await transferInSteps(ask, { from, to, moves: true, replaces });
      if (outcome === 'done' && !from.equals(to)) this.reach.count('keys moved between databases');
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error; // it may be half done, which is the point
    }
  }

  private async flush(client: string, ask: Ask): Promise<void> {
    const key = keyIn(FLUSHED, Buffer.from(`${client} ${this.flushes++}`));
    await ask(setOf(key));
    await ask({ type: 'flush', database: FLUSHED });
    if (exists(await ask({ type: 'get', key })))
      this.fail('a flush takes what was set before it', `a key of ${client} is left`);
  }
}

function setOf(key: Uint8Array): KvRequest {
  return { type: 'set', key, value: Buffer.from('here'), lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
}

function exists(answer: KvAnswer): boolean {
  return answer.type === 'get' && answer.value !== null;
}
