/** The worker thread of dictionary-trainer.ts. Piscina starts it; it is never imported. */
export { tryDictionary as default } from '../../../core/compression/dictionary-trial.js';
