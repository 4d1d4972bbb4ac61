/** A Vitest setup file that seeds fast-check, which would otherwise draw a seed for each property. */
import fc from 'fast-check';
import { seedOf } from './seeds.js';

fc.configureGlobal({ seed: seedOf(1) });
