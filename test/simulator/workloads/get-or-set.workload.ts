/**
 * Runs the Node.js client's `getOrSet` in several processes, whose callers abort, time out and close their clients, while
 * a writer changes the rows of a database and deletes their keys. It checks I205, and that every key is stored in the end.
 */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { asDcacheError, DcacheError } from '../../../src/base/errors.js';
import { type ComputeRequest, GetOrSet } from '../../../src/client/computed/get-or-set.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { ALWAYS, type KvRequest } from '../../../src/protocol/requests.js';
import type { StoreClient } from '../store-client.js';
import { SimThread } from '../thread.js';
import type { Workload } from './workload.js';
import type { WorkloadRun } from './workload-run.js';

const KEYS = ['row 0', 'row 1'];
const PROCESSES = 3;
const TTL_MS = 60_000;
const MAX_COMPUTE_MS = 600;
const UNDECODABLE = 'from another release';
const QUERY_FAILED = new Error('the query has failed');
const INTERRUPTIONS = ['CANCELLED', 'OUTCOME_UNKNOWN', 'DEADLINE_EXCEEDED', 'SHUTTING_DOWN'];

interface Row {
  /** Each change raises it, and a computed value is the revision at which its computation began. */
  revision: number;
  /** The newest revision after which a write of the key has been acknowledged. */
  invalidated: number;
  /** Whether the cache has held or refused a value since the faults healed. */
  isSettled: boolean;
}

export const GET_OR_SET: Workload = {
  name: 'getOrSet',
  cannotBear: ['undone writes'],
  covers: [],
  start(run) {
    const rows = new Map(KEYS.map((key) => [key, { revision: 0, invalidated: 0, isSettled: false }]));
    const processes = Array.from({ length: PROCESSES }, () => new Application(run, rows));
    const writer = run.storeClient();
    for (const each of processes) run.loop(() => each.step());
    run.loop(() => change(run, writer, rows), 4 * run.thinkMs);
    return async () => {
      for (const [key, row] of rows) {
        await run.until(`${key} is not deleted`, () => invalidate(writer, key, row, false));
        row.isSettled = false;
        // The computations overlap, and their callers keep coming.
        await run.until(`${key} is never stored`, () => {
          for (const each of processes) each.callImpatiently(key);
          return row.isSettled;
        });
      }
      await run.until('a call of getOrSet or close() does not end', allClosed(processes));
    };
  },
};

function allClosed(processes: readonly Application[]): () => boolean {
  for (const each of processes) each.close();
  return () => processes.every(({ unfinished }) => unfinished === 0);
}

function change(run: WorkloadRun, writer: StoreClient, rows: ReadonlyMap<string, Row>): Promise<boolean> {
  const [key, row] = run.prng.pick([...rows]);
  return invalidate(writer, key, row, run.prng.chance(1, 6));
}

async function invalidate(writer: StoreClient, name: string, row: Row, overwrites: boolean): Promise<boolean> {
  const [key, revision] = [fromLatin1(name), ++row.revision];
  const lifetime = { type: 'ttl', ttlMs: TTL_MS } as const;
  const reply = await writer.send(
    overwrites
      ? { type: 'set', key, value: fromLatin1(UNDECODABLE), lifetime, condition: ALWAYS, returnOld: false }
      : { type: 'delete', key, condition: ALWAYS },
  );
  const isDone = !(reply instanceof DcacheError) && reply.type !== 'rejected';
  if (isDone) row.invalidated = Math.max(row.invalidated, revision);
  return isDone;
}

class Application {
  /** The calls of `getOrSet` and `close` that have not ended. */
  unfinished = 0;
  private readonly run: WorkloadRun;
  private readonly rows: ReadonlyMap<string, Row>;
  private readonly store: StoreClient;
  private readonly thread: SimThread;
  private client: GetOrSet<number>;
  private readonly closed = new WeakSet<GetOrSet<number>>();
  /** Is told if the read of the call that is beginning fails. */
  private onReadFailed: (() => void) | undefined;

  constructor(run: WorkloadRun, rows: ReadonlyMap<string, Row>) {
    const { world } = run;
    this.run = run;
    this.rows = rows;
    this.store = run.storeClient();
    this.thread = new SimThread(world.time, { clockRate: 1, onDefect: this.onDefect });
    this.client = this.connect();
  }

  async step(): Promise<void> {
    const { prng } = this.run;
    if (prng.chance(1, 25)) this.close();
    const key = prng.pick(KEYS);
    for (let calls = prng.between(1, 3); calls > 0; calls--) {
      const controller = new AbortController();
      if (prng.chance(1, 4)) this.thread.after(prng.below(MAX_COMPUTE_MS), () => controller.abort());
      const query = { ms: prng.below(MAX_COMPUTE_MS), fails: prng.chance(1, 8), heedsSignal: prng.chance(1, 2) };
      this.call(key, query, {
        computeOnce: prng.chance(1, 2),
        computeTimeoutMs: prng.pick([50, 300, 2_000]),
        maxWaitMs: prng.pick([30, 200, Infinity, Infinity]),
        // Such a call finds most values stale.
        staleMs: prng.chance(1, 4) ? TTL_MS - 100 : 0,
        signal: controller.signal,
      });
      await this.run.pause(prng.below(20));
    }
  }

  callImpatiently(key: string): void {
    const options = { computeOnce: false, computeTimeoutMs: 50, maxWaitMs: 30, staleMs: 0, signal: undefined };
    this.call(key, { ms: 2 * MAX_COMPUTE_MS, fails: false, heedsSignal: true }, options);
  }

  /** Closes the client, and continues with a new one. */
  close(): void {
    const { client } = this;
    this.client = this.connect();
    this.track(client.close().then(() => this.closed.add(client)));
  }

  private call(
    key: string,
    query: { readonly ms: number; readonly fails: boolean; readonly heedsSignal: boolean },
    options: Omit<ComputeRequest<number>, 'key' | 'lifetime' | 'timeoutMs' | 'produce'>,
  ): void {
    const { run } = this;
    const row = this.rowOf(key);
    const { invalidated } = row;
    const produce = async ({ signal }: { readonly signal: AbortSignal }): Promise<number> => {
      const { revision } = row;
      await run.pause(query.ms);
      if (query.fails || (query.heedsSignal && signal.aborted)) throw QUERY_FAILED;
      return revision;
    };
    let hasRead = true;
    this.onReadFailed = () => (hasRead = false);
    const lifetime = { type: 'ttl', ttlMs: TTL_MS } as const;
    const result = this.client.run({ ...options, key: fromLatin1(key), lifetime, timeoutMs: undefined, produce });
    this.onReadFailed = undefined;
    const onValue = (revision: number): void => {
      if (hasRead && revision < invalidated)
        run.fail('I205: no call returns an invalidated value', `${key} has revision ${revision} after ${invalidated}`);
    };
    const onError = (error: unknown): void => {
      if (error !== QUERY_FAILED && !INTERRUPTIONS.includes(asDcacheError(error).code)) throw error;
    };
    this.track(result.then(onValue, onError));
  }

  private connect(): GetOrSet<number> {
    const execute = async <Request extends KvRequest>(
      request: Request,
    ): Promise<Extract<KvReply, { type: Request['type'] }>> => {
      if (this.closed.has(client)) this.run.fail('a closed client sends nothing', `it sent a ${request.type}`);
      return (await this.send(request)) as Extract<KvReply, { type: Request['type'] }>;
    };
    const client: GetOrSet<number> = new GetOrSet({
      execute,
      executeUnordered: execute,
      encode: (revision) => fromLatin1(String(revision)),
      decode: (bytes) => {
        if (toLatin1(bytes) === UNDECODABLE) throw new DcacheError('VALUE_UNREADABLE', UNDECODABLE);
        return Number(toLatin1(bytes));
      },
      onError: () => undefined,
      lastClaimId: this.run.prng.uint32() * 2 ** 16,
      nowMs: () => this.thread.nowMs(),
      after: (delayMs, task) => this.thread.after(delayMs, task),
    });
    return client;
  }

  private async send(request: KvRequest): Promise<KvReply> {
    const onReadFailed = request.type === 'get' ? this.onReadFailed : undefined;
    const reply = await this.store.send(request, 2);
    const outcome = reply instanceof DcacheError || reply.type !== 'rejected' ? reply : new DcacheError(reply.code, '');
    const isSettled =
      outcome instanceof DcacheError ? outcome.code === 'STORE_FULL' : 'applied' in outcome && outcome.applied;
    if (isSettled && 'key' in request) this.rowOf(toLatin1(request.key)).isSettled = true;
    if (!(outcome instanceof DcacheError)) return outcome;
    onReadFailed?.();
    throw outcome;
  }

  private rowOf(key: string): Row {
    const row = this.rows.get(key);
    assert(row !== undefined, 'a key has a row');
    return row;
  }

  private track(work: Promise<unknown>): void {
    this.unfinished++;
    work.then(() => this.unfinished--, this.onDefect);
  }

  private readonly onDefect = (error: unknown): void => this.run.world.onDefect(this.run.name, error);
}
