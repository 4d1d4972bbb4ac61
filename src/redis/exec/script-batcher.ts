/**
 * Batches one connection's scripts, and its commands that run on the node that owns their keys. Each must wait for the
 * previous one, which takes a replication round trip. Those that queue up are therefore sent as one batch
 * (scripts/program-batch.ts), run on one overlay and form one log entry.
 */
import { assert } from '../../base/assert.js';
import { DcacheError, type ErrorCode } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Ask } from '../../service/ask.js';
import type { Script } from '../../store/requests.js';
import { askProgram } from './program-retries.js';
import type { RedisClient } from '../server/redis-client.js';
import { textOf } from '../scripts/program.js';
import { decodeBatchResults, encodeBatch } from '../scripts/program-batch.js';

export interface BatchedScript<Result> extends Script {
  /** At least one key, all in the same hash slot. */
  readonly keys: readonly Uint8Array[];
  /** Whether it uses only its first key, so that requests for other keys may overtake it. */
  readonly usesOneKey: boolean;
  /** The number of arguments, each of which may be an element to add or remove. */
  readonly words: number;
  /** The script's digest, as in `BatchedProgram`. */
  readonly digest: string;
  /** Converts its encoded reply from a batch into the result. */
  resultOf(encodedReply: Uint8Array): Result;
  /** Executes it outside a batch. It keeps its position in the connection's ordering until it completes. */
  byItself(ask: Ask): Promise<Result>;
}

/** A queued program of any result type. */
interface Waiting {
  readonly program: BatchedScript<unknown>;
  /**
   * Never rejects.
   * @param encodedReply Undefined if the script must be sent on its own.
   */
  finish(ask: Ask, encodedReply: Uint8Array | undefined): Promise<void>;
  readonly fail: (error: unknown) => void;
}

/** The limits of a batch, which amount to a few milliseconds of work for job-queue scripts. */
const MOST_PROGRAMS = 64;
const MOST_WORDS = 1_000;
const MOST_BYTES = LIMITS.maxTransactionBytes / 4;
/** Errors after which the batch had no effect, possibly because of just one of its programs. */
const REFUSALS: readonly ErrorCode[] = [
  'VALUE_TOO_LARGE',
  'KEY_TOO_LARGE',
  'INVALID_ARGUMENT',
  'STORE_FULL',
  'NOT_ALLOWED',
];

export function runBatched<Result>({ requests, node }: RedisClient, program: BatchedScript<Result>): Promise<Result> {
  const [first] = program.keys;
  assert(first !== undefined, 'a program goes where its keys are');
  const key = program.usesOneKey ? first : undefined;
  if (!node.service.hasDatabases) {
    const work = (ask: Ask): Promise<Result> => program.byItself(ask);
    return key === undefined ? requests.alone(work) : requests.change(key, work);
  }
  return new Promise((resolve, fail) => {
    const result = async (ask: Ask, encodedReply?: Uint8Array): Promise<Result> =>
      encodedReply === undefined ? program.byItself(ask) : program.resultOf(encodedReply);
    const waiting: Waiting = {
      program,
      fail,
      finish: (ask, encodedReply) => result(ask, encodedReply).then(resolve, fail),
    };
    const last = requests.gatheringFor(key);
    if (last instanceof Batch && node.service.areTogether([last.key, first]) && last.add(waiting)) return;
    const batch = new Batch(first);
    batch.add(waiting);
    requests.gather(key, batch, (ask) => batch.run(ask)).catch((error: unknown) => batch.fail(error));
  });
}

class Batch {
  readonly key: Uint8Array;
  private readonly all: Waiting[] = [];
  private bytes = 0;
  private words = 0;

  constructor(key: Uint8Array) {
    this.key = key;
  }

  /** Returns false if the batch is full. */
  add(waiting: Waiting): boolean {
    const { length } = this.all;
    this.bytes += waiting.program.program.length;
    this.words += waiting.program.words;
    if (length === MOST_PROGRAMS || (length > 0 && (this.bytes > MOST_BYTES || this.words > MOST_WORDS))) return false;
    this.all.push(waiting);
    return true;
  }

  async run(ask: Ask): Promise<void> {
    const { all } = this;
    const results = all.length === 1 && all[0]?.program.digest === '' ? undefined : await this.askTogether(ask);
    for (const [i, waiting] of all.entries()) await waiting.finish(ask, results?.[i]);
  }

  fail(error: unknown): void {
    for (const { fail } of this.all) fail(error);
  }

  private async askTogether(ask: Ask): Promise<readonly Uint8Array[] | undefined> {
    const keys: Uint8Array[] = [];
    const known = new Map<string, number>();
    const placeOf = (key: Uint8Array): number => {
      if (this.all.length === 1) return keys.push(key) - 1;
      const name = textOf(key);
      const place = known.get(name) ?? keys.push(key) - 1;
      known.set(name, place);
      return place;
    };
    const programs = this.all.map(({ program: { program, readsOnly, digest, keys: own } }) => ({
      program,
      readsOnly,
      digest,
      places: own.map(placeOf),
    }));
    const script = { program: encodeBatch(programs), readsOnly: programs.every(({ readsOnly }) => readsOnly) };
    try {
      return decodeBatchResults(await askProgram(ask, keys, script));
    } catch (error) {
      if (error instanceof DcacheError && REFUSALS.includes(error.code)) return undefined;
      throw error;
    }
  }
}
