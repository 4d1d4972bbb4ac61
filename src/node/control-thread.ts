/**
 * The entry point of the control thread. It assembles the control actor from its real dependencies, and nothing else
 * imports it.
 */
import { randomBytes } from 'node:crypto';
import { ControlActor } from '../actors/control/control-actor.js';
import type { ControlOptions } from '../actors/control/control-options.js';
import { leasePublisher } from '../actors/control/ecc/lease-memory.js';
import type { ControlEvent } from '../actors/control/events.js';
import { DivergedLog } from '../actors/raft-state-machine.js';
import type { ActorContext } from '../actors/runtime/actor.js';
import { runActorThread } from '../actors/runtime/thread-host.js';
import { DcacheError } from '../base/errors.js';
import type { LogLevel } from '../base/log.js';
import type { Liveness } from '../base/progress.js';
import { eventLoopScheduler } from '../base/scheduling/scheduler.js';
import type { LogIdentity } from '../core/raft/log-store.js';
import { PeerServer } from '../net/grpc/peer/peer-server.js';
import { GrpcPeerTransport } from '../net/grpc/peer/peer-transport.js';
import { ConnectionLimit } from '../net/security/connection-limits.js';
import { createSecurity, type SecurityOptions } from '../net/security/node-security.js';
import { markLogAsDiverged } from '../platform/disk/diverged-log.js';
import { SnapshotFolder, snapshotFolder } from '../platform/disk/snapshot-folder.js';
import { installBootClock } from '../platform/system/boot-clock.js';
import { openLogger, type LogFormat } from '../platform/system/logger.js';
import { isMainThreadRunnable } from '../platform/system/thread-state.js';
import { openControlLog } from './control-log.js';
import { greetMembers } from './greet-members.js';
import { collectWhenIdle } from './memory/process-memory.js';

export interface ControlThreadOptions {
  readonly control: ControlOptions;
  readonly controlListen: string;
  readonly dataFolder: string;
  /** The connection limit of the control port. */
  readonly maxConnections: number;
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
  /** Undefined if the ports are unprotected. */
  readonly security: SecurityOptions | undefined;
  /** The liveness counters, which the main thread publishes while it runs. */
  readonly liveness: Liveness;
  /** The memory in which this thread publishes the node's lease (ecc mode) for the main thread. */
  readonly lease: SharedArrayBuffer;
  /** The memory in which the thread that writes the Raft log publishes its activity. */
  readonly logActivity: SharedArrayBuffer;
}

let disconnect: () => void = () => undefined;

async function createControlActor(
  options: ControlThreadOptions,
  context: ActorContext<ControlEvent>,
): Promise<ControlActor> {
  const { control, dataFolder, controlListen, logActivity } = options;
  const { nodeId, mode } = control.nodeIdentity;
  const { logger: root, close: closeLogger } = await openLogger({
    level: options.logLevel,
    format: options.logFormat,
    fields: { node: nodeId },
  });
  const logger = root.child('control');
  const security = createSecurity(options.security, {
    logger,
    onRefused: (reason) => context.emit({ type: 'connection-refused', reason }),
  });
  const {
    log,
    takeFlushMs,
    checkFiles,
    close: closeLog,
  } = await openControlLog(
    mode,
    { dataFolder, logActivity },
    {
      beforeUpgrade: async (outdated) => {
        checkOwner(outdated.identity, options);
        await greetMembers(control, outdated, security.dialer);
      },
      onFailure: (error) => context.fail(error),
    },
  );
  try {
    checkOwner(log.identity(), options);
  } catch (error) {
    await closeLog();
    throw error;
  }
  const files = new SnapshotFolder(snapshotFolder(dataFolder));
  await files.removeTempFiles();
  const transport = new GrpcPeerTransport(security.dialer);
  const guard = new ConnectionLimit(options.maxConnections).guard(
    security.guardNodes({ protocols: ['h2'], refusal: '' }),
  );
  const server = new PeerServer(logger, (nodeIdentity) => transport.onHandshake(nodeIdentity), guard);
  try {
    await server.listen(controlListen);
  } catch (error) {
    await closeLog();
    throw error;
  }
  disconnect = () => server.disconnect();
  const stopCollecting = collectWhenIdle();
  const actor = new ControlActor(
    control,
    {
      log,
      logActivity,
      takeFlushMs,
      checkFiles: async (snapshot) => ({
        log: await checkFiles(),
        snapshot: snapshot && (await files.check(snapshot)),
      }),
      transport,
      files,
      scheduler: eventLoopScheduler,
      logger,
      mainLiveness: () => options.liveness,
      isMainRunnable: isMainThreadRunnable,
      publishLease: leasePublisher(options.lease),
      newClusterId: () => randomBytes(16).toString('hex'),
      close: async () => {
        stopCollecting();
        transport.close();
        await server.close();
        security.close();
        await closeLog();
        await closeLogger();
      },
    },
    {
      emit: (event) => context.emit(event),
      fail: (error) => context.fail(mode === 'ecc' && error instanceof DivergedLog ? giveUpLog(dataFolder) : error),
    },
  );
  transport.serve(actor);
  server.serve(actor);
  actor.start();
  return actor;
}

function checkOwner(identity: LogIdentity | undefined, { control, dataFolder }: ControlThreadOptions): void {
  const { nodeId, mode } = control.nodeIdentity;
  if (identity === undefined || (identity.nodeId === nodeId && identity.mode === mode)) return;
  throw new DcacheError(
    'CONFIG_INVALID',
    `the data directory ${dataFolder} belongs to ${identity.nodeId} in ${identity.mode} mode; start it with ` +
      `--id ${identity.nodeId} --mode ${identity.mode}, or choose another --data-dir`,
  );
}

/** In ecc mode the values are not in the log, and the cluster may need them (I77 d). Returns the error to exit with. */
function giveUpLog(dataFolder: string): DcacheError {
  markLogAsDiverged(dataFolder);
  return new DcacheError(
    'DATA_CORRUPT',
    `data directory ${dataFolder}: the other nodes have continued without committed entries, as after restoring older ` +
      'copies of their directories; start this node again, and it sets its Raft log aside and rejoins with its values',
  );
}

installBootClock();
runActorThread(createControlActor, () => disconnect());
