/** Collects what a bug report needs from this node beside its status. Nothing here may have keys, values or secrets. */
import { availableParallelism, release, totalmem } from 'node:os';
import { renderRecorded } from '../../platform/metrics/exposition.js';
import type { MetricsRecorder } from '../../platform/metrics/recorder.js';
import type { InternalErrors } from '../../service/containment/internal-errors.js';
import type { Diagnostics } from '../../service/reports/containment-report.js';
import type { NodeConfig } from '../config/config.js';

export function diagnosticsOf(config: NodeConfig, errors: InternalErrors, metrics: MetricsRecorder): Diagnostics {
  const { node, v8, uv } = process.versions;
  const machine = { platform: process.platform, kernel: release(), arch: process.arch };
  return {
    runtime: flatten({ node, v8, uv, ...machine, cores: availableParallelism(), memoryBytes: totalmem() }),
    settings: settingsOf(config),
    internalErrors: errors.reports,
    metrics: samplesOf(metrics),
  };
}

/** Names each setting that it includes, because others have secrets or key prefixes. */
function settingsOf(config: NodeConfig): Record<string, string> {
  const { mode, timings, snapshots, memoryRules, connections, redisHangsUp, ecc, machine, security } = config;
  return flatten({
    ...{ mode, timings, snapshots, memoryRules, connections, redisHangsUp, ecc },
    workers: machine?.workers ?? 1,
    usesTls: security !== undefined,
  });
}

/** Names nested fields like `timings.tickMs`. */
function flatten(fields: object, prefix = ''): Record<string, string> {
  return Object.fromEntries(
    Object.entries(fields).flatMap(([name, value]: [string, unknown]) => {
      if (typeof value === 'object' && value !== null) return Object.entries(flatten(value, `${prefix}${name}.`));
      const isPlain = typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean';
      return isPlain ? [[`${prefix}${name}`, String(value)]] : [];
    }),
  );
}

function samplesOf(metrics: MetricsRecorder): Record<string, number> {
  const samples = [...renderRecorded(metrics).matchAll(/^(dcache_.*) (\S+)$/gm)];
  return Object.fromEntries(
    samples.flatMap(([, series = '', value]) => (series.includes('_bucket{') ? [] : [[series, Number(value)]])),
  );
}
