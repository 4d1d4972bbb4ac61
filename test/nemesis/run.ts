/**
 * Performs a whole run: it starts a cluster, runs rounds until the time is up, and finally reads everything once more.
 */
import { mkdirSync, rmSync, writeFileSync, appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { LinkProxies } from '../../src/bench/cluster/link-proxies.js';
import { describeShape, toleratedFailures } from '../../src/bench/cluster/shape.js';
import { SpawnedCluster } from '../../src/bench/cluster/spawned-cluster.js';
import { DcacheClient } from '../../src/client/client.js';
import type { RunArguments } from './arguments.js';
import { NamespaceNetwork } from './namespaces.js';
import { Nemesis } from './nemesis.js';
import { describeRound, type RunReport } from './report.js';
import { Reshaper } from './reshaper.js';
import { RetainedValues } from './retained-values.js';
import { drawRound, runRound, type RoundReport } from './round.js';
import { verdictOf, type Verdict } from './verdict.js';

const PRELOAD = { entries: 3_000, bytes: 400 } as const;

/**
 * Never rejects; failures are in the verdict.
 * @param folder Receives histories, faults and logs, and is emptied first.
 */
export async function runNemesis(args: RunArguments, folder: string, out: (line: string) => void): Promise<RunReport> {
  const { shape, seed, trace } = args;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const faultLog = join(folder, 'faults.log');
  writeFileSync(faultLog, '');
  const startedAtMs = performance.now();
  const logLine = (line: string): void => {
    const timed = `${((performance.now() - startedAtMs) / 1000).toFixed(3).padStart(10)}  ${line}`;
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
  await run.reshaper?.stop();
  await run.cluster?.stop();
  return {
    verdict,
    cluster: describeShape(shape),
    protocol: args.protocol,
    seed,
    seconds: (performance.now() - startedAtMs) / 1000,
    rounds: run.rounds,
    faults: run.nemesis?.counts ?? new Map(),
    reshapes: run.reshaper?.finished ?? 0,
    keptValues: run.retained.size,
    keptReads: run.retained.reads,
    historyFile: run.historyFile,
  };
}

class Run {
  cluster: SpawnedCluster | undefined;
  nemesis: Nemesis | undefined;
  reshaper: Reshaper | undefined;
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
    const network = args.network === 'proxies' ? new LinkProxies() : new NamespaceNetwork(folder);
    const cluster = await SpawnedCluster.start(shape, {
      network,
      flags: [
        ...(shape.mode === 'ecc' && kinds.includes('crash-all') ? ['--persist', 'always'] : []),
        // The values compress so well that only runs without compression fill segments and store fragments.
        ...(seed % 2 === 0 ? ['--compression', 'off'] : []),
      ],
      supervised: true,
      logDir: folder,
      logLevel: 'info',
    });
    this.cluster = cluster;
    const tolerated = Math.min(toleratedFailures(shape), args.reshapeTo?.m ?? Infinity);
    const nemesis = new Nemesis({ cluster, tolerated, logDir: folder, logLine });
    this.nemesis = nemesis;
    await asking(cluster, (client) => retained.fill(client, PRELOAD.entries, PRELOAD.bytes));
    if (args.reshapeTo !== undefined && shape.code !== undefined) {
      const codes = [shape.code, args.reshapeTo] as const;
      this.reshaper = new Reshaper({ endpoints: cluster.endpoints, codes, logDir: folder, logLine });
    }
    const untilMs = performance.now() + lengthMs;
    for (let number = firstRound; performance.now() < untilMs; number++) {
      this.historyFile = join(folder, `history-${number}.jsonl`);
      const plan = drawRound(seed, number, kinds, untilMs - performance.now(), this.historyFile);
      logLine(`round ${number}: ${Math.round(plan.faultMs)} ms of ${plan.kinds.join(', ')}`);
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
    await this.reshaper?.finish(redundancyBoundMs);
    await nemesis.checkNodes();
    await asking(cluster, (client) => retained.check(client));
  }
}

async function asking(cluster: SpawnedCluster, work: (client: DcacheClient) => Promise<void>): Promise<void> {
  const client = new DcacheClient({ endpoints: cluster.endpoints });
  try {
    await work(client);
  } finally {
    await client.close();
  }
}
