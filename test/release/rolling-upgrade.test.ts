/** Tests the rolling upgrade from the newest release, in ecc mode with cross-partition transactions. */
import { ECC_OF_THREE, RAFT_OF_THREE } from './release-scenario.js';
import { RELEASES } from './releases.js';
import { describeUpgrades } from './rolling-upgrade.js';

describeUpgrades(RELEASES.slice(-1), [ECC_OF_THREE, RAFT_OF_THREE]);
