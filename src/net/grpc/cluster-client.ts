/** Implements the client side of the Cluster service. Each call opens and closes its own connection. */
import type { Client } from '@grpc/grpc-js';
import { fromLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { GroupLossReport } from '../../core/cluster/loss/loss-report.js';
import type { MapReport } from '../../core/cluster/map/map-report.js';
import type { AcceptedLoss } from '../../core/cluster/map/observations.js';
import type { RegistryChange } from '../../core/cluster/membership/registry.js';
import type { ReshapePlan, ReshapeRequest } from '../../core/cluster/reshape/shape-plan.js';
import type { TrainingRequest, UserReport, UserSetting } from '../../service/cluster-admin.js';
import type { NodeActivity } from '../../service/reports/activity/node-activity.js';
import type { ClusterReport, NodeReport } from '../../service/reports/cluster-report.js';
import type { SaveCheck, StopRequest, StopResult } from '../../service/stop-safety.js';
import type { Dialer } from '../security/dialer.js';
import { openChannel, waitUntilReady, unsafeErrorOf } from './channel.js';
import { type CallMethods, type CallName, CLUSTER_CALLS, type RequestOf, type ResponseOf } from './cluster-calls.js';
import {
  ClusterDefinition,
  type MapResponse,
  type ReshapeResponse,
  type ReshapeStatus,
  type Shape,
} from './generated/dcache/v1/cluster.js';
import { serviceDefinition } from './service-definition.js';
import { callUnary } from './unary.js';
import { readUserReport, writeUserSetting } from './user-messages.js';

const METHODS: CallMethods = serviceDefinition(ClusterDefinition);
/**
 * The connect timeout. It allows a busy node more than one round trip, without waiting long for one that is off or
 * paused.
 */
const CONNECT_TIMEOUT_MS = 2_000;
/** A trial takes about a second, but runs at a low priority and may wait for another. */
const TRAINING_TIMEOUT_MS = 60_000;

/**
 * Makes a call. All functions here reject with a DcacheError and take the host:port of a client port. Without a dialer,
 * connections are plaintext. A change rejects with UNREACHABLE only if it was not sent: the connection is established
 * first, and any later failure leaves the outcome unknown.
 */
export function callNode<Name extends CallName>(
  address: string,
  name: Name,
  request: RequestOf<Name>,
  timeoutMs: number,
  dialer?: Dialer,
): Promise<ResponseOf<Name>> {
  const { kind } = CLUSTER_CALLS[name];
  const call = (client: Client): Promise<ResponseOf<Name>> =>
    callUnary(client, METHODS[name], request, { peer: address, timeoutMs, changes: kind === 'change' });
  return kind === 'status' ? withChannel(address, dialer, call) : withConnection(address, timeoutMs, dialer, call);
}

export async function fetchClusterReport(address: string, timeoutMs: number, dialer?: Dialer): Promise<ClusterReport> {
  const report = await callNode(address, 'status', {}, timeoutMs, dialer);
  return { ...report, map: report.map && readMap(report.map) };
}

export function fetchNodeReport(address: string, timeoutMs: number, dialer?: Dialer): Promise<NodeReport> {
  return callNode(address, 'nodeStatus', {}, timeoutMs, dialer);
}

/** @param withinMs Returns only samples from the last this many ms, or all if 0. */
export async function fetchActivity(
  address: string,
  withinMs: number,
  timeoutMs: number,
  dialer?: Dialer,
): Promise<readonly NodeActivity[]> {
  const { nodes } = await callNode(address, 'activity', { withinMs }, timeoutMs, dialer);
  return nodes;
}

/** Works like `fetchActivity`, for that node only. */
export function fetchNodeActivity(
  address: string,
  withinMs: number,
  timeoutMs: number,
  dialer?: Dialer,
): Promise<NodeActivity> {
  return callNode(address, 'nodeActivity', { withinMs }, timeoutMs, dialer);
}

export async function fetchMap(address: string, timeoutMs: number, dialer?: Dialer): Promise<MapReport> {
  return readMap(await callNode(address, 'map', {}, timeoutMs, dialer));
}

function readMap({ reshape: running, restarts, ...rest }: MapResponse): MapReport {
  const map = restarts.length === 0 ? rest : { ...rest, restarts };
  return running === undefined ? map : { ...map, reshape: withShapes(running) };
}

function withShapes<Message extends ReshapeStatus | ReshapeResponse>(
  message: Message,
): Message & Record<'from' | 'to', Shape> {
  const { from, to } = message;
  if (from === undefined || to === undefined) throw new DcacheError('INTERNAL', 'a reshape lacks its shapes');
  return { ...message, from, to };
}

export async function reshape(
  address: string,
  request: ReshapeRequest,
  timeoutMs: number,
  dialer?: Dialer,
): Promise<ReshapePlan> {
  return withShapes(await callNode(address, 'reshape', request, timeoutMs, dialer));
}

export async function checkSave(
  address: string,
  isLocal: boolean,
  timeoutMs: number,
  dialer?: Dialer,
): Promise<readonly SaveCheck[]> {
  return (await callNode(address, 'checkSave', { isLocal }, timeoutMs, dialer)).checks;
}

/**
 * @param timeoutMs It is in addition to the request's wait.
 * @param onSent Called once the request is on its way.
 */
export function stopCluster(
  address: string,
  request: StopRequest,
  timeoutMs: number,
  dialer?: Dialer,
  onSent?: () => void,
): Promise<StopResult> {
  return withConnection(address, timeoutMs, dialer, (client) => {
    const options = { peer: address, timeoutMs: timeoutMs + request.waitMs, changes: true };
    const reply = callUnary(client, METHODS.stopCluster, request, options);
    onSent?.();
    return reply;
  });
}

export async function changeRegistry(
  address: string,
  { entries, ...rest }: RegistryChange,
  timeoutMs: number,
  dialer?: Dialer,
): Promise<boolean> {
  const request = {
    ...rest,
    entries: entries.map(([name, value]) => ({ name: fromLatin1(name), value: fromLatin1(value) })),
  };
  return (await callNode(address, 'changeRegistry', request, timeoutMs, dialer)).applied;
}

export async function trainDictionary(
  address: string,
  { isImport, values }: TrainingRequest,
  dialer?: Dialer,
): Promise<void> {
  await callNode(address, 'trainDictionary', { isImport, values: [...values] }, TRAINING_TIMEOUT_MS, dialer);
}

export async function fetchLosses(
  address: string,
  timeoutMs: number,
  dialer?: Dialer,
): Promise<readonly GroupLossReport[]> {
  const request = { dryRun: true, losses: [] };
  const { losses } = await withConnection(address, timeoutMs, dialer, (client) =>
    callUnary(client, METHODS.acceptLoss, request, { peer: address, timeoutMs }),
  );
  return losses;
}

export async function acceptLosses(
  address: string,
  losses: readonly AcceptedLoss[],
  timeoutMs: number,
  dialer?: Dialer,
): Promise<void> {
  const request = {
    dryRun: false,
    losses: losses.map(({ group, epoch, rollBackTo = [] }) => ({ group, epoch, rollBackTo: [...rollBackTo] })),
  };
  await callNode(address, 'acceptLoss', request, timeoutMs, dialer);
}

export async function setUser(
  address: string,
  setting: UserSetting,
  timeoutMs: number,
  dialer?: Dialer,
): Promise<void> {
  await callNode(address, 'setUser', writeUserSetting(setting), timeoutMs, dialer);
}

export async function listUsers(address: string, timeoutMs: number, dialer?: Dialer): Promise<readonly UserReport[]> {
  const { users } = await callNode(address, 'listUsers', {}, timeoutMs, dialer);
  return users.map(readUserReport);
}

/** Gives nodes that have missed the connect timeout all of `timeoutMs`, and returns the first to complete a handshake. */
export async function firstToConnect(
  addresses: readonly string[],
  timeoutMs: number,
  dialer: Dialer,
): Promise<string | undefined> {
  if (timeoutMs <= CONNECT_TIMEOUT_MS) return undefined;
  const channels = addresses.map((address) => ({
    address,
    client: openChannel(address, LIMITS.maxClientMessageBytes, dialer),
  }));
  const handshakes = channels.map(({ address, client }) =>
    waitUntilReady(client, address, timeoutMs).then(() => address),
  );
  // If all fail, the caller reports these addresses as unreachable.
  const first = await Promise.any(handshakes).catch(() => undefined);
  for (const { client } of channels) client.close();
  return first;
}

/**
 * Connects before making the call. Rejects promptly with UNREACHABLE if the node is off or paused, so that another node
 * can be tried.
 */
function withConnection<T>(
  address: string,
  timeoutMs: number,
  dialer: Dialer | undefined,
  call: (client: Client) => Promise<T>,
): Promise<T> {
  return withChannel(address, dialer, async (client) => {
    await waitUntilReady(client, address, dialer?.isLastResort ? timeoutMs : Math.min(timeoutMs, CONNECT_TIMEOUT_MS));
    return call(client);
  });
}

async function withChannel<T>(
  address: string,
  dialer: Dialer | undefined,
  call: (client: Client) => Promise<T>,
): Promise<T> {
  const client = openChannel(address, LIMITS.maxClientMessageBytes, dialer);
  try {
    return await call(client);
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'UNREACHABLE') throw unsafeErrorOf(client, address) ?? error;
    throw error;
  } finally {
    client.close();
  }
}
