/** Tests that this build opens stored data directories of every release. */
import { testStoredClusters } from './data-folders.js';

testStoredClusters('gate');
