/**
 * Declares each unary call of the Cluster service once: its kind, and how a node serves it. client-server.ts serves
 * this table, and cluster-client.ts calls it. The messages are in cluster.proto.
 */
import type { MethodDefinition } from '@grpc/grpc-js';
import { assert } from '../../base/assert.js';
import { toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import type { GroupLossReport } from '../../core/cluster/loss/loss-report.js';
import type { MapReport } from '../../core/cluster/map/map-report.js';
import type { AuthContext } from '../../service/access.js';
import { CAPTURE_STEPS } from '../../service/capture-messages.js';
import type { ClusterAdmin } from '../../service/cluster-admin.js';
import { type NodeActivity, visibleTo } from '../../service/reports/activity/node-activity.js';
import type { ClusterReport, EccNodeReport, NodeReport } from '../../service/reports/cluster-report.js';
import type { ContainmentReport } from '../../service/reports/containment-report.js';
import type {
  ClusterDefinition,
  ContainmentStatus,
  EccStatus,
  GroupLoss,
  MapResponse,
  NodeActivityResponse,
  NodeStatusResponse,
  StatusResponse,
} from './generated/dcache/v1/cluster.js';
import type { GrpcMethods } from './service-definition.js';
import { readUserSetting, writeUserReport } from './user-messages.js';

type Methods = Omit<GrpcMethods<typeof ClusterDefinition.methods>, 'scrub'>;
export type CallName = keyof Methods;
export type RequestOf<Name extends CallName> = Parameters<Methods[Name]['requestSerialize']>[0];
export type ResponseOf<Name extends CallName> = ReturnType<Methods[Name]['responseDeserialize']>;
export type CallMethods = { readonly [Name in CallName]: MethodDefinition<RequestOf<Name>, ResponseOf<Name>> };

/** A call whose response has no fields returns nothing. */
type Served<Response> = keyof Response extends never ? Promise<void> : Response | Promise<Response>;

interface ClusterCall<Name extends CallName> {
  /** A `status` needs the role `read`, and the others `admin`. If a `change` loses its reply, its outcome is unknown. */
  readonly kind: 'status' | 'query' | 'change';
  /** @param authContext Undefined for a status that is asked before the node knows the users. */
  readonly serve: (
    admin: ClusterAdmin,
    request: RequestOf<Name>,
    authContext?: AuthContext,
  ) => Served<ResponseOf<Name>>;
}

const ofKind =
  (kind: ClusterCall<CallName>['kind']) =>
  <Serve>(serve: Serve) => ({ kind, serve });
const [status, query, change] = [ofKind('status'), ofKind('query'), ofKind('change')];

export const CLUSTER_CALLS: { readonly [Name in CallName]: ClusterCall<Name> } = {
  status: status(async (admin) => writeClusterReport(await admin.clusterReport())),
  nodeStatus: status(async (admin) => writeNodeReport(await admin.nodeReport())),
  activity: status(async (admin, { withinMs }, authContext) => ({
    nodes: (await admin.clusterActivity(withinMs)).map((node) => writeActivity(visibleTo(authContext, node))),
  })),
  nodeActivity: status((admin, { withinMs }, authContext) =>
    writeActivity(visibleTo(authContext, admin.nodeActivity(withinMs))),
  ),
  map: status((admin) => writeMap(admin.clusterMap())),
  addNode: change((admin, { nodeId }) => admin.addNode(nodeId)),
  removeNode: change((admin, { nodeId }) => admin.removeNode(nodeId)),
  readmitNode: change(async (admin, { nodeId }) => ({ readmitted: await admin.readmitNode(nodeId) })),
  restartNode: change((admin, { nodeId }) => admin.restartNode(nodeId)),
  checkSave: query(async (admin, { isLocal }) => ({ checks: [...(await admin.checkSave(isLocal))] })),
  stopCluster: change(async (admin, request) => {
    const { unreached, outcomes } = await admin.stopCluster(request);
    return { unreached: [...unreached], outcomes: [...outcomes] };
  }),
  setPersist: change((admin, { persist }) => admin.setPersist(persist)),
  changeSettings: change((admin, { changes }) => admin.changeSettings(changes)),
  changeRegistry: change(async (admin, { entries, ...rest }) => {
    const texts = entries.map(({ name, value }) => [toLatin1(name), toLatin1(value)] as const);
    return { applied: await admin.changeRegistry({ ...rest, entries: texts }) };
  }),
  awaitRegistry: change((admin, { revision }) => admin.awaitRegistry(revision)),
  acceptLoss: change(async (admin, { dryRun, losses }) => {
    if (dryRun) return { losses: (await admin.previewLosses()).map(writeLoss) };
    await admin.acceptLosses(losses);
    return { losses: [] };
  }),
  acknowledgeLoss: change((admin) => admin.acknowledgeLosses()),
  reshape: change(async (admin, request) => {
    const plan = await admin.reshape(request);
    return { ...plan, nodes: [...plan.nodes], refusal: plan.refusal };
  }),
  setUser: change((admin, request) => admin.setUser(readUserSetting(request))),
  removeUser: change((admin, { name }) => admin.removeUser(name)),
  listUsers: query(async (admin) => ({ users: (await admin.listUsers()).map(writeUserReport) })),
  findScript: query((admin, { digest }) => ({ text: admin.findScript(digest) })),
  killScripts: query((admin, { functions }) => ({ killed: admin.killScripts(functions ? 'function' : 'script') })),
  capture: query((admin, request, authContext) => {
    authContext?.requireBackupAccess();
    const step = CAPTURE_STEPS.find((name) => name === request.step);
    if (step === undefined)
      throw new DcacheError('INVALID_ARGUMENT', `a capture has the steps ${CAPTURE_STEPS.join(', ')}`);
    return admin.capture({ ...request, step });
  }),
  sampleValues: query((admin, { maxBytes }, authContext) => {
    authContext?.requireBackupAccess();
    const { storedBytes, values } = admin.compression.sampleValues(maxBytes);
    return { storedBytes, values: [...values] };
  }),
  trainDictionary: change((admin, request) => admin.compression.trainDictionary(request)),
  awaitCompression: change((admin, { isLocal }) => admin.compression.awaitCompression(isLocal)),
  listQuarantines: query((admin, _, authContext) => ({ quarantines: [...admin.quarantines.list(known(authContext))] })),
  liftQuarantines: change(async (admin, request, authContext) => {
    const { lifted, deleted } = await admin.quarantines.lift(request, known(authContext));
    return { lifted: [...lifted], deleted };
  }),
  diagnostics: query((admin) => {
    const diagnostics = admin.diagnostics();
    return { ...diagnostics, internalErrors: [...diagnostics.internalErrors] };
  }),
};

function known(authContext: AuthContext | undefined): AuthContext {
  assert(authContext !== undefined, 'only a status is served before the users are known');
  return authContext;
}

/**
 * Converts a cluster report to its message. Clients use the message directly, since its type is compatible with the
 * report's.
 */
function writeClusterReport(report: ClusterReport): StatusResponse {
  const { nodes, heldBackBy, map, containment, catchingUp = false } = report;
  return {
    ...report,
    catchingUp,
    nodes: nodes.map(writeNodeReport),
    heldBackBy: [...heldBackBy],
    map: map && writeMap(map),
    containment: containment && writeContainment(containment),
  };
}

function writeContainment(report: ContainmentReport): ContainmentStatus {
  const stoppedPartitions = report.stoppedPartitions.map((stopped) => ({
    ...stopped,
    suspectNodes: [...stopped.suspectNodes],
    missingNodes: [...stopped.missingNodes],
    awaitedNodes: [...stopped.awaitedNodes],
  }));
  return { ...report, suspectCopies: [...report.suspectCopies], stoppedPartitions, voidWrites: [...report.voidWrites] };
}

function writeNodeReport(report: NodeReport): NodeStatusResponse {
  const snapshots = report.snapshots.map((snapshot) => ({ ...snapshot }));
  const jobs = [...(report.jobs ?? [])];
  const internalErrors = [...(report.internalErrors ?? [])];
  const lists = { snapshots, jobs, internalErrors, fileProblems: [...(report.fileProblems ?? [])] };
  return { ...report, bytesFor: { ...report.bytesFor }, ecc: report.ecc && writeEcc(report.ecc), ...lists };
}

function writeEcc(ecc: EccNodeReport): EccStatus {
  return {
    ...ecc,
    persistence: ecc.persistence,
    parityDisk: ecc.parityDisk,
    lostGroups: [...ecc.lostGroups],
    transfers: ecc.transfers.map((transfer) => ({ ...transfer })),
  };
}

function writeLoss(loss: GroupLossReport): GroupLoss {
  const { over, silent, survivors, fates, missing } = loss;
  const lists = { over: [...over], silent: [...silent], survivors: [...survivors] };
  return { ...loss, ...lists, fates: [...fates], missing: [...missing], copies: [...loss.copies] };
}

function writeMap(map: MapReport): MapResponse {
  return { ...map, groups: map.groups.map(writeGroup), reshape: map.reshape, restarts: [...(map.restarts ?? [])] };
}

function writeGroup(group: MapReport['groups'][number]): MapResponse['groups'][number] {
  return { ...group, positions: group.positions.map((position) => ({ ...position })) };
}

/** Converts a node's activity to its message. Clients use the message directly, since its type is compatible. */
function writeActivity(activity: NodeActivity): NodeActivityResponse {
  const { nodeId, nowMs, samples, slow, busiest, spanning, largest, clients, events, evicted } = activity;
  return {
    nodeId,
    nowMs,
    samples: samples.map((sample) => ({ ...sample, latencies: [...sample.latencies] })),
    slow: slow.map((request) => ({ ...request })),
    spanning: spanning.map((key) => ({ ...key })),
    busiest: busiest.map((key) => ({ ...key })),
    evicted: evicted && { ...evicted, named: [...evicted.named] },
    largest: largest.map((value) => ({ ...value })),
    clients: clients.map((client) => ({ ...client })),
    events: events.map((event) => ({ ...event })),
  };
}
