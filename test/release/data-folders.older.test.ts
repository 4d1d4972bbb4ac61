/** Tests that this build opens the stored data directories that data-folders.test.ts leaves out. */
import { testStoredClusters } from './data-folders.js';

testStoredClusters('soak');
