/**
 * Performs a whole run: it starts a cluster, runs rounds until the time is up, and finally reads everything once more.
 */
import { mkdirSync, rmSync, writeFileSync, appendFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Prng } from '../../src/base/prng.js';
import { LinkProxies } from '../../src/bench/cluster/link-proxies.js';
import { describeShape, toleratedFailures } from '../../src/bench/cluster/shape.js';
import { SpawnedCluster } from '../../src/bench/cluster/spawned-cluster.js';
import { DcacheClient } from '../../src/client/client.js';
import { HangingDisks } from '../support/hanging-disk.js';
import { recordingFromLogs } from '../support/health-recording.js';
import type { RunArguments } from './arguments.js';
import { CombinedLoad } from './combined/combined-load.js';
import { Memory, MEMORY_FLAGS } from './combined/memory.js';
import { maintenanceCycle, topologyCycle } from './combined/operations.js';
import { NamespaceNetwork } from './namespaces.js';
import { Nemesis } from './nemesis.js';
import { OVERWRITE_FLAGS, OverwriteRun } from './overwrite-run.js';
import { unplantedErrorsInLogs } from '../support/logged-errors.js';
import { describeRound, type RunReport } from './report.js';
import { RetainedValues } from './retained-values.js';
import { drawRound, runRound, type RoundReport } from './round.js';
import { type Operation, reshape, Routine } from './routine.js';
import { verdictOf, type Verdict } from './verdict.js';

const TIMEOUT_MS = 60_000;
const PRELOAD = { entries: 3_000, bytes: 400 } as const;

/**
 * Never rejects; failures are in the verdict.
 * @param folder Receives histories, faults, logs and a health recording, and is emptied first.
 */
export async function runNemesis(args: RunArguments, folder: string, out: (line: string) => void): Promise<RunReport> {
  const { shape, seed, trace } = args;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const faultLog = join(folder, 'faults.log');
  writeFileSync(faultLog, '');
  const startedAtMs = performance.now();
  const logLine = (line: string): void => {
    const timed = `${new Date().toISOString().slice(11)}${((performance.now() - startedAtMs) / 1000).toFixed(3).padStart(10)}  ${line}`;
    appendFileSync(faultLog, `${timed}\n`);
    if (trace) out(timed);
  };
  const run = new Run(args, folder, logLine, out);
  let verdict: Verdict = { type: 'passed' };
  try {
    await run.play();
  } catch (error) {
    verdict = verdictOf(error);
    logLine(`${verdict.type}`);
  }
  await Promise.all(run.routines.map((routine) => routine.stop()));
  const combined = await run.combined?.stop().catch((error: unknown) => void (verdict = verdictOf(error)));
  await run.overwrites?.stop();
  await run.cluster?.stop();
  writeFileSync(
    join(folder, 'health.jsonl'),
    recordingFromLogs(folder, `${describeShape(shape)}, nemesis seed ${seed}`),
  );
  if (verdict.type === 'passed' && combined !== undefined && combined.violations.length > 0)
    verdict = { type: 'violation', details: 'clients have noticed failures, or got wrong replies' };
  const contained = unplantedErrorsInLogs(folder).join('\n');
  if (contained !== '')
    verdict =
      verdict.type === 'passed'
        ? { type: 'defect', details: contained }
        : { ...verdict, details: `${verdict.details}\n${contained}` };
  return {
    verdict,
    cluster: describeShape(shape),
    protocol: args.protocol,
    seed,
    seconds: (performance.now() - startedAtMs) / 1000,
    rounds: run.rounds,
    faults: run.nemesis?.counts ?? new Map(),
    operations: run.routines.flatMap(({ finished }) => finished),
    combined,
    keptValues: run.retained.size,
    keptReads: run.retained.reads,
    historyFile: run.historyFile,
  };
}

class Run {
  cluster: SpawnedCluster | undefined;
  nemesis: Nemesis | undefined;
  combined: CombinedLoad | undefined;
  overwrites: OverwriteRun | undefined;
  readonly routines: Routine[] = [];
  readonly retained = new RetainedValues();
  readonly rounds: RoundReport[] = [];
  historyFile = '';
  private readonly args: RunArguments;
  private readonly folder: string;
  private readonly logLine: (line: string) => void;
  private readonly out: (line: string) => void;

  constructor(args: RunArguments, folder: string, logLine: (line: string) => void, out: (line: string) => void) {
    this.args = args;
    this.folder = folder;
    this.logLine = logLine;
    this.out = out;
  }

  async play(): Promise<void> {
    const { args, folder, retained, logLine } = this;
    const { shape, protocol, hasChannels = false, seed, firstRound, kinds, lengthMs, redundancyBoundMs } = args;
    const { isCombined = false, hasOverwrites = false, reshapeTo } = args;
    const network = args.network === 'proxies' ? new LinkProxies() : new NamespaceNetwork(folder);
    const disks = kinds.includes('slow-disk') ? new HangingDisks(resolve(folder)) : undefined;
    const persist = args.persist ?? ((isCombined || disks !== undefined) && seed % 2 === 0 ? 'always' : undefined);
    const cluster = await SpawnedCluster.start(shape, {
      network,
      environmentOf: (nodeId) => disks?.environmentOf(nodeId) ?? {},
      flags: [
        ...(shape.mode === 'ecc' && persist !== undefined ? ['--persist', persist] : []),
        // The values compress so well that only runs without compression fill segments and store fragments.
        ...(seed % 2 === 0 && !isCombined ? ['--compression', 'off'] : []),
        ...(isCombined ? MEMORY_FLAGS : []),
        ...(hasOverwrites ? OVERWRITE_FLAGS : []),
      ],
      supervised: true,
      logDir: folder,
      // The health recording is taken from debug lines.
      logLevel: 'debug',
    });
    this.cluster = cluster;
    const smallest = isCombined ? { ...shape, nodes: shape.nodes - 1 } : shape;
    const tolerated = Math.min(toleratedFailures(smallest), reshapeTo?.m ?? Infinity);
    const nemesis = new Nemesis({ cluster, disks, tolerated, logDir: folder, logLine });
    this.nemesis = nemesis;
    await asking(cluster, (client) => retained.fill(client, PRELOAD.entries, PRELOAD.bytes));
    const routineDeps = { endpoints: cluster.endpoints, timeline: nemesis.timeline, logDir: folder, logLine };
    const repeat = (cycle: readonly Operation[]): void => void this.routines.push(new Routine(cycle, routineDeps));
    if (isCombined) {
      const memory = new Memory(cluster, args.isFull === true);
      await asking(cluster, (client) => memory.fill(client));
      const deps = { cluster, nemesis, memory, retained, prng: new Prng(seed), folder };
      this.combined = new CombinedLoad(deps);
      if (kinds.includes('flood')) await this.combined.floodAlone();
      repeat(topologyCycle(deps, reshapeTo));
      repeat(maintenanceCycle(deps));
    } else if (reshapeTo !== undefined && shape.code !== undefined) {
      repeat([reshape(reshapeTo), reshape(shape.code)]);
    }
    this.overwrites = hasOverwrites ? new OverwriteRun(cluster) : undefined;
    await this.overwrites?.start();
    const untilMs = performance.now() + lengthMs;
    for (let number = firstRound; performance.now() < untilMs; number++) {
      this.historyFile = join(folder, `history-${number}.jsonl`);
      const plan = drawRound(seed, number, kinds, untilMs - performance.now(), this.historyFile);
      logLine(`round ${number}: ${Math.round(plan.faultMs)} ms of ${plan.kinds.join(', ')}`);
      for (const routine of this.routines) routine.check();
      if (this.combined !== undefined) {
        this.out(await this.combined.runRound(plan, redundancyBoundMs));
        continue;
      }
      const report = await runRound(plan, {
        cluster,
        protocol,
        hasChannels,
        nemesis,
        retained,
        redundancyBoundMs,
        logLine,
      });
      this.rounds.push(report);
      this.out(describeRound(number, report));
    }
    await Promise.all(this.routines.map((routine) => routine.finish(redundancyBoundMs)));
    await nemesis.checkNodes();
    await asking(cluster, (client) => retained.check(client));
    if (this.overwrites !== undefined) this.out(await this.overwrites.finish(tolerated));
  }
}

async function asking(cluster: SpawnedCluster, work: (client: DcacheClient) => Promise<void>): Promise<void> {
  const client = new DcacheClient({ endpoints: cluster.endpoints, timeoutMs: TIMEOUT_MS });
  try {
    await work(client);
  } finally {
    await client.close();
  }
}
