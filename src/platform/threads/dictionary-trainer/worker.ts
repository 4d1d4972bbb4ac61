/** The worker thread of dictionary-trainer.ts. Piscina starts it; it is never imported. */
import { type Trial, type TrialJob, tryDictionary } from '../../../core/compression/dictionary-trial.js';
import { loadZstandard } from '../../system/zstandard.js';

/** A running node of an earlier release starts this thread once its package has been replaced. It sends no samples. */
const NO_GAIN: Trial = { dictionary: new Uint8Array(0), share: 1, presentShare: 1 };

export default async function runTrial(job: TrialJob | { readonly samples?: undefined }): Promise<Trial> {
  if (job.samples === undefined) return NO_GAIN;
  const zstandard = await loadZstandard();
  try {
    return tryDictionary(job, zstandard);
  } finally {
    zstandard.freeMemory();
  }
}
