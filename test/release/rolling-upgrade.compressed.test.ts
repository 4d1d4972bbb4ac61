/** Tests the rolling upgrade from the last release that compressed with LZ4, with compression on. */
import { ECC_OF_THREE, RAFT_OF_THREE } from './release-scenario.js';
import { RELEASES } from './releases.js';
import { describeUpgrades } from './rolling-upgrade.js';

const LAST_WITH_LZ4 = RELEASES.filter(({ release }) => release === '0.4.0');

describeUpgrades(LAST_WITH_LZ4, [ECC_OF_THREE, RAFT_OF_THREE], { isCompressed: true });
