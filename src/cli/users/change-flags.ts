import { CUT_OFF_TIMEOUT_MS } from '../../service/node-registry.js';
import { connectionFlags, timeoutFlag } from '../base-command.js';

/** A change of users waits for the writes in flight, so its default timeout outlasts the longest of them. */
export const userChangeFlags = {
  ...connectionFlags,
  timeout: timeoutFlag(`${CUT_OFF_TIMEOUT_MS / 1000 + 5}s`),
};
