/**
 * Trains a dictionary on a dedicated thread that exits afterwards. This takes about a second and happens a few times a
 * day.
 */
import { workerFlags } from '../../../base/worker-flags.js';
import type { Trial, TrialJob } from '../../../core/compression/dictionary-trial.js';

export async function tryDictionaryInWorker(job: TrialJob): Promise<Trial> {
  const { Piscina } = await import('piscina');
  const piscina = new Piscina<TrialJob, Trial>({
    ...workerFlags(process.execArgv),
    filename: new URL('./worker.js', import.meta.url).href,
    maxThreads: 1,
    recordTiming: false,
    workerHistogram: false,
    niceIncrement: process.platform === 'linux' ? 10 : 0,
  });
  try {
    return await piscina.run(job);
  } finally {
    await piscina.destroy();
  }
}
