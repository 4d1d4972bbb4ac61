/** Tests the rolling upgrade in raft mode from every release before the newest. */
import { RAFT_OF_THREE } from './release-scenario.js';
import { RELEASES } from './releases.js';
import { describeUpgrades } from './rolling-upgrade.js';

describeUpgrades(RELEASES.slice(0, -1), [RAFT_OF_THREE]);
