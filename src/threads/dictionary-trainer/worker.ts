/** The thread of dictionary-trainer.ts. Started by Piscina, never imported. */
export { tryDictionary as default } from '../../compression/dictionary-trial.js';
