/**
 * Checks Redis databases. Each client has a value that it moves between databases, and thus between slots, and keys in
 * a database that all clients flush.
 *
 * A move is atomic, so the value always exists somewhere, whatever fails. A flush deletes what was set before it, and nothing in other databases.
 */
import { toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { Prng } from '../../../src/base/prng.js';
import { keyIn } from '../../../src/protocol/databases.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import type { Ask, KvAnswer } from '../../../src/service/ask.js';
import type { WasDisturbed } from '../disturbances.js';
import { commandsRequest, repliesIn } from '../transaction-clients.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

/** A name has the same slot in databases 0 and 1. */
const DATABASES = [0, 1, 8, 13];
const FLUSHED = 4;

export const DATABASE_MOVES: Workload = {
  name: 'databases',
  cannotBear: [],
  covers: ['request flush'],
  start(run) {
    const checker = new DatabaseChecker(run);
    for (const [i, client] of [run.storeClient(), run.storeClient()].entries()) {
      const ask: Ask = async (request) => {
        const reply = await client.send(request, run.world.parameters.workload.maxRetries);
        if (reply instanceof DcacheError) throw reply;
        if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
        return reply;
      };
      run.loop(() =>
        checker.perform(`mover ${i}`, run.prng, ask).catch((error: unknown) => {
          if (!(error instanceof DcacheError)) throw error; // No node has replied in time.
        }),
      );
    }
    return undefined;
  },
};

class DatabaseChecker {
  private readonly run: WorkloadRun;
  private readonly wasDisturbed: WasDisturbed;
  /** The names of the clients whose value exists. */
  private readonly started = new Set<string>();
  /** The clients of which a move has had an unknown outcome, and may take effect between two reads. */
  private readonly inDoubt = new Set<string>();
  private flushes = 0;

  constructor(run: WorkloadRun) {
    this.run = run;
    this.wasDisturbed = run.world.disturbances.fromNow();
  }

  /** Performs one action of the client, with all its requests. Rejects with a DcacheError if a node does not reply. */
  async perform(client: string, prng: Prng, ask: Ask): Promise<void> {
    const keys = DATABASES.map((database) => Buffer.from(keyIn(database, Buffer.from(`value of ${client}`))));
    if (!this.started.has(client)) {
      await ask(setOf(keys[0]!));
      this.started.add(client);
    } else if (prng.chance(1, 3)) await this.flush(client, ask);
    else {
      await this.move(client, prng.pick(keys), prng.pick(keys), prng.chance(1, 2), ask);
      const found = await Promise.all(keys.map((key) => ask({ type: 'get', key })));
      if (this.wasDisturbed(`value of ${client}`) || found.some(exists)) return;
      if (this.inDoubt.has(client) && (await existsAny(keys, ask))) return;
      this.run.fail('a key that moves is always there', `the value of ${client} is in no database`);
    }
  }

  private async move(client: string, from: Buffer, to: Buffer, replaces: boolean, ask: Ask): Promise<void> {
    try {
      await ask(commandsRequest([from, to], [[replaces ? 'rename' : 'renamenx', toLatin1(from), toLatin1(to)]], false));
      if (!from.equals(to)) this.run.world.reach.count('keys moved between databases');
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error; // The value is in one of the two databases either way.
      if (error.outcome === 'unknown') this.inDoubt.add(client);
    }
  }

  private async flush(client: string, ask: Ask): Promise<void> {
    const key = keyIn(FLUSHED, Buffer.from(`${client} ${this.flushes++}`));
    const wasDisturbed = this.run.world.disturbances.fromNow();
    await ask(setOf(key));
    await ask({ type: 'flush', database: FLUSHED });
    if (exists(await ask({ type: 'get', key })) && !wasDisturbed(client))
      this.run.fail('a flush takes what was set before it', `a key of ${client} is left`);
  }
}

function setOf(key: Uint8Array): KvRequest {
  return { type: 'set', key, value: Buffer.from('here'), lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
}

/** Reads all keys in one atomic step. */
async function existsAny(keys: readonly Buffer[], ask: Ask): Promise<boolean> {
  const answer = await ask(commandsRequest(keys, [['exists', ...keys.map((key) => toLatin1(key))]], true));
  return answer.type === 'transaction' && Number(repliesIn(answer)[0]) > 0;
}

function exists(answer: KvAnswer): boolean {
  return answer.type === 'get' && answer.value !== null;
}
