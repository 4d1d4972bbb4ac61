/** Tests the rolling upgrade in ecc mode from every release before the newest. */
import { ECC_OF_THREE } from './release-scenario.js';
import { RELEASES } from './releases.js';
import { describeUpgrades } from './rolling-upgrade.js';

describeUpgrades(RELEASES.slice(0, -1), [ECC_OF_THREE]);
