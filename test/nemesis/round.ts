/**
 * Runs one round. Clients work while the nemesis injects faults. Then all faults are healed, the cluster must become
 * fully redundant within a bound, another client reads every key, and the history is checked.
 */
import { openSync, writeFileSync, writeSync, closeSync } from 'node:fs';
import { DcacheError } from '../../src/base/errors.js';
import { Prng } from '../../src/base/prng.js';
import type { SpawnedCluster } from '../../src/bench/cluster/spawned-cluster.js';
import { DcacheClient } from '../../src/client/client.js';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { kvCodec } from '../checker/history-codec.js';
import { historyHeader, historyLine } from '../checker/history-file.js';
import type { KvInput, KvResult } from '../checker/kv-model.js';
import type { Operation } from '../checker/operation.js';
import { HistoryRecorder } from '../checker/recorder.js';
import { LibraryAdapter, request } from '../support/recorded-requests.js';
import { ChannelClients } from './channel-clients.js';
import type { FaultKind } from './faults.js';
import { checkHistory } from './judge.js';
import { checkMessages, type MessageCounts } from './messages.js';
import type { Nemesis } from './nemesis.js';
import { accessTo, type Protocol } from './protocols.js';
import { inLanes, type RetainedValues } from './retained-values.js';
import { TransactionClients } from './transaction-clients.js';
import { VerdictError } from './verdict.js';
import { drawWorkload, Workload } from './workload.js';

/** Within the fault tolerance, some request must be answered within this time. */
const STALL_BOUND_MS = 30_000;
const CLIENTS = 4;
/** If fewer requests have succeeded, the clients continue after healing, because a short history proves little. */
const MIN_DONE = 200;
const READ_TIMEOUT_MS = 20_000;
/** Kept values that are read after each round; all of them at the end of the run. */
const SAMPLE = 400;

export interface RoundPlan {
  readonly number: number;
  readonly seed: number;
  readonly faultMs: number;
  readonly kinds: readonly FaultKind[];
  readonly maxGapMs: number;
  readonly historyFile: string;
}

export interface RoundDeps {
  readonly cluster: SpawnedCluster;
  readonly protocol: Protocol;
  /** Whether there are publishers and subscribers too. */
  readonly hasChannels: boolean;
  readonly nemesis: Nemesis;
  readonly retained: RetainedValues;
  /** The time within which the cluster must be fully redundant after the last fault. */
  readonly redundancyBoundMs: number;
  readonly logLine: (line: string) => void;
}

export interface RoundReport {
  readonly done: number;
  readonly notDone: number;
  readonly unknown: number;
  /** The acknowledged multi-key transactions. */
  readonly transactions: number;
  readonly documentUpdates: number;
  readonly messages: MessageCounts;
  readonly nearHits: number;
  readonly undecidedKeys: number;
  readonly redundantAfterMs: number;
  readonly longestStallMs: number;
  readonly failures: ReadonlyMap<string, number>;
}

/**
 * Draws the parameters of a round.
 * @param kinds The faults that the cluster can tolerate.
 * @param lastMs The remaining time of the run.
 */
export function drawRound(
  seed: number,
  number: number,
  kinds: readonly FaultKind[],
  lastMs: number,
  historyFile: string,
): RoundPlan {
  const prng = new Prng(seed * 65_536 + number);
  // Every other round omits some kinds of faults, so that the others coincide more often (swarm testing).
  const some = kinds.filter(() => prng.chance(1, 2));
  const chosen = prng.chance(1, 2) && some.length > 0 ? some : kinds;
  const drawnMs = prng.between(20_000, 60_000);
  const maxGapMs = prng.pick([400, 1_500, 4_000]);
  return { number, seed: prng.uint32(), faultMs: Math.min(drawnMs, lastMs), kinds: chosen, maxGapMs, historyFile };
}

/** Rejects with a Finding, or an error of this program. */
export async function runRound(plan: RoundPlan, deps: RoundDeps): Promise<RoundReport> {
  const { cluster, protocol, retained, logLine } = deps;
  const file = openSync(plan.historyFile, 'w');
  writeSync(file, `${historyHeader(kvCodec.model)}\n`);
  const recorder = new HistoryRecorder<KvInput, KvResult>((event) => void writeSync(file, `${historyLine(event)}\n`));
  const losses: string[] = [];
  const libraries: DcacheClient[] = [];
  const access = accessTo(cluster, protocol, (some) => {
    const client = connect(some, losses, protocol === 'near' ? '1mb' : 0);
    libraries.push(client);
    return client;
  });
  const clients = Array.from({ length: CLIENTS }, (_, i) => access.connect(rotated(access.endpoints, i)));
  // A new client has no state from the earlier ones.
  const reader = connect(rotated(cluster.endpoints, plan.number), losses);
  const ports = cluster.nodeIds.map((node, i) => [node, cluster.redisEndpoints[i] ?? ''] as const);
  const channels = new ChannelClients(new Map(deps.hasChannels ? ports : []), `r${plan.number} news `);
  const transacting = protocol === 'redis' ? cluster.redisEndpoints : [];
  const transactions = new TransactionClients(transacting, `r${plan.number} log `, new Prng(plan.seed + 1));
  try {
    const prng = new Prng(plan.seed);
    const parameters = drawWorkload(prng);
    const workload = new Workload(parameters, { ...access, clients, recorder, prng, prefix: `r${plan.number}` });
    const injecting = injectWhileServing(plan, deps, workload);
    const outcome = await injecting.then(
      () => undefined,
      (error: unknown) => ({ error }),
    );
    const ended = await workload.stop();
    await channels.stop();
    await transactions.stop();
    if (outcome !== undefined) throw outcome.error;
    const healedAtMs = performance.now();
    checkNoLosses(await untilFullyRedundant(deps));
    const redundantAfterMs = performance.now() - healedAtMs;
    if (!ended)
      throw new VerdictError('stuck', 'requests of the client library have not ended long after their timeouts');
    const keys = new Set(recorder.operations().map(({ key }) => key));
    await inLanes([...keys], (key) => read(key, reader, recorder));
    await retained.check(reader, SAMPLE);
    const operations = recorder.operations();
    const { undecided } = checkHistory(operations);
    const messages = checkChannels(channels, deps.nemesis, `${plan.historyFile}.messages.json`);
    const transacted = await transactions.verify(deps.redundancyBoundMs);
    if (losses.length > 0) throw new VerdictError('violation', `a client was notified of a loss: ${losses[0]}`);
    retainSettled(operations, retained);
    await retained.deleteOldest(reader);
    logLine(`round ${plan.number} judged`);
    const count = (type: string): number => operations.filter((operation) => operation.outcome.type === type).length;
    return {
      done: count('done'),
      notDone: count('not-done'),
      unknown: count('unknown'),
      messages,
      transactions: transacted,
      documentUpdates: transactions.documents.done,
      nearHits: libraries.reduce((sum, client) => sum + (client.nearStatistics()?.hits ?? 0), 0),
      undecidedKeys: undecided,
      redundantAfterMs,
      longestStallMs: workload.longestStallMs,
      failures: workload.failures,
    };
  } finally {
    closeSync(file);
    await transactions.stop();
    await Promise.all([...clients, reader].map((client) => client.close()));
  }
}

/**
 * Throws a Finding if a rule is broken.
 * @param file Receives the history in that case.
 */
function checkChannels(
  { published, subscriptions }: ChannelClients,
  { faultWindows }: Nemesis,
  file: string,
): MessageCounts {
  const history = { published, subscriptions, faultWindows };
  const verdict = checkMessages(history);
  if (typeof verdict !== 'string') return verdict;
  writeFileSync(file, JSON.stringify(history));
  throw new VerdictError('violation', `${verdict}; see ${file}`);
}

/** Rejects with a Finding if no request is answered for too long. */
async function injectWhileServing(plan: RoundPlan, { nemesis }: RoundDeps, workload: Workload): Promise<void> {
  const untilMs = performance.now() + plan.faultMs;
  let timer: NodeJS.Timeout | undefined;
  const stalled = new Promise<never>((_, reject) => {
    timer = setInterval(() => {
      if (workload.stallMs() < STALL_BOUND_MS) return;
      const failures = [...workload.failures].map(([code, count]) => `${code} ${count}`).join(', ');
      reject(
        new VerdictError('stuck', `no request was done for ${STALL_BOUND_MS / 1000} s; failures so far: ${failures}`),
      );
    }, 1_000);
  });
  try {
    await Promise.race([nemesis.inject({ ...plan, untilMs }), stalled]);
    await Promise.race([workload.untilDone(MIN_DONE), stalled]);
  } finally {
    clearInterval(timer);
  }
}

async function untilFullyRedundant({ cluster, nemesis, redundancyBoundMs }: RoundDeps): Promise<ClusterReport> {
  try {
    return await cluster.untilFullyRedundant(redundancyBoundMs);
  } catch (error) {
    await nemesis.checkNodes();
    if (error instanceof DcacheError) throw new VerdictError('stuck', error.message);
    throw error;
  }
}

/** A rollback to the journals counts as a loss, even if it has undone no write that a client can miss. */
function checkNoLosses({ map }: ClusterReport): void {
  const group = map?.groups.find(({ lossGeneration }) => lossGeneration > 0);
  if (group !== undefined) throw new VerdictError('violation', `group ${group.id} reports a loss: ${group.loss}`);
}

async function read(key: string, client: DcacheClient, recorder: HistoryRecorder<KvInput, KvResult>): Promise<void> {
  const outcome = await request(
    { name: 'reader', client: new LibraryAdapter(client), recorder },
    key,
    { type: 'get' },
    { timeoutMs: READ_TIMEOUT_MS },
  );
  if (outcome.type === 'done') return;
  const { code, message } = outcome.error;
  throw new VerdictError('stuck', `"${key}" cannot be read although the cluster is healthy: ${code}, ${message}`);
}

/** A write with an unknown outcome may still take effect. */
function retainSettled(operations: readonly Operation<KvInput, KvResult>[], retained: RetainedValues): void {
  const open = new Set(operations.flatMap(({ key, outcome }) => (outcome.type === 'unknown' ? [key] : [])));
  for (const { client, key, outcome } of operations) {
    if (client !== 'reader' || outcome.type !== 'done' || outcome.result.type !== 'get' || open.has(key)) continue;
    const { value, version = 0 } = outcome.result;
    retained.keep(key, { value, version });
  }
}

function connect(endpoints: readonly string[], losses: string[], nearCache: string | number = 0): DcacheClient {
  return new DcacheClient({ endpoints, nearCache }).on('loss', (loss) => losses.push(JSON.stringify(loss)));
}

function rotated(list: readonly string[], by: number): string[] {
  return list.map((_, i) => list[(i + by) % list.length] ?? '');
}
