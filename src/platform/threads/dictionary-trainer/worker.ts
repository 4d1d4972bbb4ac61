/** The worker thread of dictionary-trainer.ts. Piscina starts it; it is never imported. */
import { type Trial, type TrialJob, tryDictionary } from '../../../core/compression/dictionary-trial.js';
import { loadZstandard } from '../../system/zstandard.js';

export default async function runTrial(job: TrialJob): Promise<Trial> {
  const zstandard = await loadZstandard();
  try {
    return tryDictionary(job, zstandard);
  } finally {
    zstandard.freeMemory();
  }
}
