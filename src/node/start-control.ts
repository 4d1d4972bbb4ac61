/** Starts the control thread of a node. */
import { randomInt } from 'node:crypto';
import type { ControlActor } from '../actors/control/control-actor.js';
import { type ControlRequests, requestsBytes } from '../actors/control/control-options.js';
import type { ControlEvent } from '../actors/control/events.js';
import { ThreadActor } from '../actors/runtime/thread-actor.js';
import type { Logger } from '../base/log.js';
import type { SavedIncarnation } from '../core/cluster/leases/heartbeat.js';
import type { NodeIdentity } from '../core/cluster/membership/node-identity.js';
import type { NodeConfig } from './config/config.js';
import type { ControlThreadOptions } from './control-thread.js';

const CONTROL_THREAD = new URL('./control-thread.js', import.meta.url);

export interface ControlStart {
  readonly config: NodeConfig;
  readonly logger: Logger;
  readonly nodeIdentity: NodeIdentity;
  /** The incarnations whose data the node has read from its disk. */
  readonly resumes: readonly SavedIncarnation[];
  readonly sharedMemory: Pick<ControlThreadOptions, 'liveness' | 'lease' | 'logActivity'>;
  readonly onEvents: (events: readonly ControlEvent[]) => void;
  readonly onFailure: (error: unknown) => void;
}

export function startControl(start: ControlStart): Promise<ThreadActor<ControlActor, ControlEvent>> {
  const { config, logger, nodeIdentity, resumes, sharedMemory, onEvents, onFailure } = start;
  const options: ControlThreadOptions = {
    ...sharedMemory,
    security: config.security,
    control: {
      nodeIdentity,
      founders: config.founders,
      replaces: config.replaces,
      timings: config.timings,
      snapshots: config.snapshots,
      seed: randomInt(2 ** 47),
      ...(config.ecc === undefined ? {} : { ecc: { ...config.ecc, resumes } }),
    },
    controlListen: config.controlListen,
    maxConnections: config.connections.peers,
    dataFolder: config.dataFolder,
    logLevel: config.logLevel,
    logFormat: config.logFormat,
  };
  return ThreadActor.start<ControlActor, ControlThreadOptions, ControlEvent>({
    name: 'control',
    entry: CONTROL_THREAD,
    options,
    drainMs: 2_000,
    endMs: 15_000,
    sizeOf: (method, args) => (method === 'submit' ? requestsBytes(args[0] as ControlRequests) : 0),
    onEvents,
    onFailure,
    onStuck: () => {
      logger.error({}, 'the control thread does not stop: killing the process; all acknowledged data is on disk');
      process.kill(process.pid, 'SIGKILL');
    },
  });
}
