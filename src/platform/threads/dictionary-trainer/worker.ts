/** The worker thread of dictionary-trainer.ts. Piscina starts it; it is never imported. */
import { type Trial, type TrialJob, tryDictionary } from '../../../core/compression/dictionary-trial.js';
import { loadZstandard } from '../../system/zstandard.js';

export default function runTrial(job: TrialJob): Trial {
  const zstandard = loadZstandard();
  try {
    return tryDictionary(job, zstandard);
  } finally {
    zstandard.freeMemory();
  }
}
