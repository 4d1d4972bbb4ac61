import { Flags } from '@oclif/core';
import { parseDuration } from '../../../admin/connection.js';
import { DcacheError } from '../../../base/errors.js';
import { resolveShape } from '../../../bench/cluster/shape.js';
import { parseSystems, SYSTEMS, type SystemName } from '../../../bench/compare/systems.js';
import { MIN_ROUNDS } from '../../../bench/measure/statistics.js';
import type { CompareReport } from '../../../bench/report/compare-report.js';
import { BaseCommand } from '../../base-command.js';
import {
  clientsFlag,
  DEFAULT_CLIENTS,
  inRange,
  MAX_CLIENTS,
  workloadFlags,
  workloadOf,
} from '../../flags/bench-flags.js';
import { compareTables } from '../../tables/compare-table.js';
import { codeFlags } from '../../flags/node-flags.js';
import { startProgress } from '../../output/progress.js';
import { checkOutput, replaceFiles } from '../../output/output-file.js';

const MIN_ROUND_MS = 100;

export default class BenchCompare extends BaseCommand {
  static override summary = 'Compare both modes with Redis, memcached and etcd, whichever are installed';
  static override description =
    'Starts each system on free local ports with a temporary directory, loads the same keys, and runs the ' +
    'same workload in interleaved rounds. Prints medians with their spread, and ratios where they are ' +
    'significant. Each system tolerates m failures if it can: ecc mode is RS(k, m), raft mode and etcd have ' +
    '2m + 1 nodes, and Redis has m replicas with WAIT m.';
  static override examples = [
    '<%= config.bin %> bench compare',
    '<%= config.bin %> bench compare --workload ycsb-b --keys 50000 --rounds 7 --output compare.json',
    '<%= config.bin %> bench compare --only ecc,redis-wait --k 2 --m 1',
  ];
  static override flags = {
    ...workloadFlags,
    ...clientsFlag,
    ...codeFlags,
    rounds: Flags.integer({
      description: `rounds per system; ratios need at least ${MIN_ROUNDS}`,
      env: 'DCACHE_ROUNDS',
      default: MIN_ROUNDS,
    }),
    round: Flags.string({
      description: 'duration of one round',
      env: 'DCACHE_ROUND',
      default: '3s',
      helpValue: 'TIME',
    }),
    'warm-up': Flags.string({
      description: 'unmeasured load on each system before its first round, so that the JIT compiler warms up',
      env: 'DCACHE_WARM_UP',
      default: '10s',
      helpValue: 'TIME',
    }),
    only: Flags.string({
      description: `systems to compare: ${SYSTEMS.join(', ')}`,
      env: 'DCACHE_ONLY',
      helpValue: 'SYSTEM,...',
    }),
    output: Flags.string({
      char: 'o',
      description: 'write the report to this file',
      env: 'DCACHE_OUTPUT',
      helpValue: 'FILE',
    }),
  };

  async run(): Promise<CompareReport> {
    const { flags } = await this.parse(BenchCompare);
    const { code } = resolveShape({ mode: 'ecc', k: flags.k, m: flags.m });
    if (code === undefined) throw new DcacheError('INTERNAL', 'ecc mode has an erasure code');
    const roundMs = parseDuration('round', flags.round);
    if (roundMs < MIN_ROUND_MS)
      throw new DcacheError('INVALID_ARGUMENT', `--round is ${flags.round}; it must be at least ${MIN_ROUND_MS} ms`);
    const given = {
      workload: workloadOf(flags),
      ...code,
      clients: inRange('clients', flags.clients ?? DEFAULT_CLIENTS, 1, MAX_CLIENTS),
      rounds: inRange('rounds', flags.rounds, 1, 1_000),
      roundMs,
      warmUpMs: parseDuration('warm-up', flags['warm-up']),
      seed: flags.seed,
      command: ['bench compare', ...this.argv].join(' '),
      dcacheVersion: this.config.version,
    };
    if (flags.output !== undefined) checkOutput(flags.output);
    const { untilStopped } = await import('../../../bench/run/stop-signals.js');
    const { compare } = await import('../../../bench/compare/compare.js');
    const systems = await this.installed(flags.only);
    const shown = !this.jsonEnabled();
    const progress = await startProgress(given.rounds * systems.length, shown);
    const events = {
      print: (line: string) => void (shown && process.stderr.write(`${line}\n`)),
      onProgress: (done: number, _: number, note: string) => progress.update(done, note),
    };
    const report = await untilStopped((signal) => compare({ ...given, systems }, events, signal)).finally(() =>
      progress.stop(),
    );
    this.log(compareTables(report));
    if (flags.output !== undefined) {
      replaceFiles({ path: flags.output, content: `${JSON.stringify(report, null, 2)}\n`, mode: 'ordinary' });
      this.log(`\nThe report is in ${flags.output}`);
    }
    return report;
  }

  /** Systems that were named explicitly must be installed. Other missing systems are skipped with a notice. */
  private async installed(only: string | undefined): Promise<SystemName[]> {
    const { notInstalled } = await import('../../../bench/compare/compare.js');
    const wanted = only === undefined ? [...SYSTEMS] : parseSystems(only);
    const missing = notInstalled(wanted);
    if (missing.length > 0 && only !== undefined)
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `not installed: ${missing.join(', ')}; install what is missing, or remove it from --only`,
      );
    if (missing.length > 0 && !this.jsonEnabled())
      process.stderr.write(`not installed, and skipped: ${missing.join(', ')}\n`);
    return wanted.filter((name) => !missing.includes(name));
  }
}
