/** Runs a node in the foreground: starts it, tells the operator what it is waiting for, and stops it on a signal. */
import type { EccReport } from '../../actors/data/data-plane.js';
import { DcacheError } from '../../base/errors.js';
import type { Code } from '../../core/cluster/code-layout.js';
import { reportMap } from '../../core/cluster/map/map-report.js';
import { judgeTolerance, type Quorums } from '../../core/cluster/placement/layout.js';
import { describeService, serviceState } from '../../core/cluster/service-state.js';
import { describeShortage, majorityOf, type ClusterView } from '../../core/cluster/view.js';
import type { NodeOptions } from '../../node/config/node-options.js';
import type { Node } from '../../node/node.js';
import { startNode } from '../../node/start-node.js';
import { standardWriter } from '../../platform/system/line-writer.js';
import { exitBySignal, handleStopSignals } from '../../platform/system/stop-signals.js';
import { programName } from '../hints/program.js';
import { sendHeartbeats } from './heartbeat-pipe.js';
import { isOrphan } from './supervised-node.js';
import { SupervisorChannel } from './worker-channel.js';

/** The time that the command has for its last output, once the node has stopped. */
const EXIT_GRACE_MS = 5_000;

/**
 * Resolves when the node has been stopped by a signal, by `cluster stop` or by a restart request, which its supervisor
 * then completes. Rejects if the node cannot start or fails.
 */
export async function runNode(options: NodeOptions, print: (line: string) => void): Promise<'stopped' | 'to-restart'> {
  sendHeartbeats();
  let onFailed: (error: DcacheError) => void = () => undefined;
  const failed = new Promise<never>((_, reject) => {
    onFailed = reject;
  });
  let onStopAsked: (what: 'to-restart' | 'stopped') => void = () => undefined;
  const stopRequested = new Promise<'to-restart' | 'stopped'>((resolve) => {
    onStopAsked = resolve;
  });
  failed.catch(() => undefined); // It is awaited below, and must not count as an unhandled rejection until then.
  const announcer = new StatusAnnouncer(print);
  let running: Node | undefined;
  const warnOfUnwrittenValues = (): void => {
    if (running?.hasUnwrittenValues !== true) return;
    print(
      `${running.config.nodeId} exits without having written its values: they are lost unless enough other nodes have theirs`,
    );
  };
  const stopSignal = nextStopSignal(warnOfUnwrittenValues);
  const supervisor = options.worker === undefined ? undefined : new SupervisorChannel();
  try {
    const listener = {
      machineProblem: () => supervisor?.problem,
      onView: (...state: Parameters<StatusAnnouncer['view']>) => announcer.view(...state),
      onObstacle: (message: string | undefined) => announcer.obstacle(message),
      onFailure: onFailed,
      onProgress: print,
      onStopAsked: () => onStopAsked('stopped'),
      ...(options.supervised === true ? { onRestartAsked: () => onStopAsked('to-restart') } : {}),
    };
    const { node, closeLog } = await startNode(options, listener, programName());
    running = node;
    const onUncaught = (error: unknown, origin: NodeJS.UncaughtExceptionOrigin): void =>
      origin === 'unhandledRejection' ? node.onOrphanedRejection(error) : node.fail(error);
    process.on('uncaughtException', onUncaught);
    try {
      const { nodeId, clientListen, dataFolder } = node.config;
      print(`${nodeId} listens on ${clientListen}, data in ${dataFolder}`);
      if (node.redisAddress !== '') print(`${nodeId} serves Redis clients on ${node.redisAddress}`);
      const { address, masterName } = node.sentinelPort ?? {};
      if (address !== undefined) print(`${nodeId} serves Sentinel clients on ${address} (master name ${masterName})`);
      // The first worker describes the cluster for the whole machine.
      if ((options.worker ?? 1) === 1) announcer.begin(node.config.ecc);
      supervisor?.open(() => node.notReady);
      const reason = await Promise.race([stopSignal.received, stopRequested, failed]);
      const isClusterStop = reason === 'stopped';
      supervisor?.onStopping(reason === undefined ? 'signal' : isClusterStop ? 'cluster-stop' : 'restart');
      const afterHandOver =
        node.config.ecc === undefined ? '' : ' after handing over its data; a second signal stops it immediately';
      print(`${nodeId} is stopping${isClusterStop ? ' with the whole cluster' : afterHandOver}`);
      await node.stop(isClusterStop, reason === 'to-restart').catch((error: unknown) => {
        const isUnsaved = error instanceof DcacheError && (error.code === 'DISK_FULL' || error.code === 'DATA_CORRUPT');
        // The request was accepted because the other nodes can rebuild the values, and it must not leave the node down.
        if (reason !== 'to-restart' || !isUnsaved) throw error;
        print(`${nodeId} restarts without all its values: ${error.message}`);
      });
      print(`${nodeId} has stopped`);
      return reason ?? 'stopped';
    } catch (error) {
      // The node has logged whatever else goes wrong while it ends.
      await node.stop().catch(() => undefined);
      warnOfUnwrittenValues();
      throw error;
    } finally {
      process.off('uncaughtException', onUncaught);
      await closeLog();
    }
  } finally {
    // The channel to the supervisor would keep the process alive, also after a failed start.
    stopSignal.dispose();
    supervisor?.close();
    // So would a timer or socket that a bug has left, and a supervisor restarts only a process that has exited.
    if (running !== undefined) setTimeout(() => process.exit(), EXIT_GRACE_MS).unref();
  }
}

const CATCHING_UP = 'catching up';

/** Reports each state change to the operator once. */
export class StatusAnnouncer {
  private readonly print: (line: string) => void;
  private last = '';
  /** What currently prevents the node from participating, if anything. */
  private notServingReason: string | undefined;
  private waiting: readonly [ClusterView, EccReport | undefined, boolean] | undefined;
  private hasStarted = false;
  private code: Code | undefined;

  constructor(print: (line: string) => void) {
    this.print = print;
  }

  /** Starts reporting, after the node has printed its introduction. Any earlier state is reported now. */
  begin(code: Code | undefined): void {
    this.hasStarted = true;
    this.code = code;
    if (this.waiting !== undefined) this.view(...this.waiting);
  }

  obstacle(message: string | undefined): void {
    this.notServingReason = message;
    if (message !== undefined) this.once(message);
  }

  view(view: ClusterView, ecc: EccReport | undefined, isCaughtUp: boolean): void {
    if (!this.hasStarted) {
      this.waiting = [view, ecc, isCaughtUp];
      return;
    }
    // Other nodes are running but reject this one, so starting more would not help.
    if (this.notServingReason !== undefined && view.up < view.needed) return;
    this.once(sentence(view, this.code, ecc, isCaughtUp));
  }

  private once(line: string): void {
    if (line === this.last) return;
    this.last = line;
    this.print(line);
  }
}

/**
 * Describes a node's status in its cluster for the operator.
 * @param code Undefined in raft mode.
 * @param ecc Undefined in raft mode.
 */
export function sentence(
  view: ClusterView,
  code: Code | undefined,
  ecc: EccReport | undefined,
  isCaughtUp: boolean,
): string {
  const { nodeId, role } = view;
  if (role === 'removed')
    return `${nodeId} was removed from the cluster; stop it, and remove its data directory before it joins again`;
  if (role === 'starting' && view.size > 0 && view.up === 0) return `${nodeId} is looking for the cluster`;
  if (role === 'joining') return `${nodeId} is joining the cluster`;
  if (role === 'learner') return `${nodeId} is catching up with the cluster`;
  if (view.up < view.needed) {
    return `${describeShortage(view)}: run this in another terminal, or \`dcache cluster start\``;
  }
  if (view.leader === 0 || view.clusterId === undefined) return `${nodeId} is waiting for a leader election`;
  const leader = view.members.find((member) => member.raftId === view.leader)?.nodeId ?? 'another node';
  const roleText = leader === nodeId ? `${nodeId} leads` : `${nodeId} follows ${leader}`;
  if (!isCaughtUp) return `${roleText}: ${CATCHING_UP}`;
  if (ecc !== undefined && code !== undefined) return `${roleText}: ${describeEcc(view, code, ecc)}`;
  const spare = judgeTolerance({ ...quorumsOf(view), groups: [] }).tolerance.nodes;
  return `serving: ${roleText}, ${view.up} of ${view.size} nodes up; ${spare <= 0 ? 'no further node may fail' : `${spare} more may fail`}`;
}

/** A node knows which voters it can reach, but not their zones. One that has lost its disk may have two Raft ids. */
function quorumsOf({ members, voters, missing }: ClusterView): Omit<Quorums, 'groups'> {
  const names = new Set(voters.map((id) => members.find(({ raftId }) => raftId === id)?.nodeId ?? `raft id ${id}`));
  const up = [...names].filter((nodeId) => !missing.includes(nodeId));
  return { nodes: new Map(), voters: up, votesNeeded: majorityOf(voters.length) };
}

/**
 * Describes the ecc service state. A node counts as up unless it is listed as missing; the map determines which
 * incarnations are in sync.
 */
function describeEcc(view: ClusterView, { k, m }: Code, ecc: EccReport): string {
  const { map, mapIndex, lostGroups, incarnation, leaseLeftMs } = ecc;
  const { size, up, needed, members, missing } = view;
  const nodes = Math.max(members.length, size);
  const liveness = {
    nodes,
    up: nodes - missing.length,
    votersUp: up,
    votersNeeded: needed,
    lostGroups,
    quorums: quorumsOf(view),
    isUp: (nodeId: string) => !missing.includes(nodeId),
  };
  const state = serviceState(reportMap(map, mapIndex), k + m, true, liveness);
  const countsPredecessor = map.groups.some(({ inSync }) =>
    inSync.some((member) => member.nodeId === view.nodeId && member.incarnation !== incarnation),
  );
  // A lease proves that the map is current, which it may not be after a pause.
  return state.type === 'serving' && (countsPredecessor || leaseLeftMs <= 0) ? CATCHING_UP : describeService(state);
}

interface StopSignal {
  readonly received: Promise<undefined>;
  dispose(): void;
}

/**
 * The first signal asks the node to stop, and a later one terminates the process after `beforeForcedExit`. A supervised child also
 * stops when the channel to its parent closes, whether on purpose or because the process has died.
 */
function nextStopSignal(beforeForcedExit: () => void): StopSignal {
  let stop: () => void = () => undefined;
  const received = new Promise<undefined>((resolve) => {
    stop = () => resolve(undefined);
  });
  const stopHandling = handleStopSignals({
    onStop: stop,
    onForce: (signal) => {
      standardWriter(2).synchronously(beforeForcedExit);
      exitBySignal(signal);
    },
  });
  process.on('disconnect', stop);
  if (isOrphan()) stop();
  return {
    received,
    dispose: () => {
      stopHandling();
      process.off('disconnect', stop);
    },
  };
}
