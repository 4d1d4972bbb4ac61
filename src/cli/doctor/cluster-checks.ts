/** Checks what a client needs from a cluster: enough responding nodes, and clocks that agree. */
import { diskBytesFor } from '../../actors/ecc/disk/disk-budget.js';
import { parseAddress } from '../../base/address.js';
import { formatBytes } from '../../base/amounts.js';
import { asDcacheError, reasonOf, UnsafeAddress } from '../../base/errors.js';
import { PERSISTS } from '../../core/cluster/membership/members.js';
import type { ClusterReport, NodeReport } from '../../service/reports/cluster-report.js';
import { describeInternalErrors } from '../../service/reports/status/internal-errors.js';
import { machinesUp } from '../../service/reports/status/machines.js';
import { DISK_SPACE_HINT, diskProblems, JOURNAL_HINT, missingJournal } from '../../service/reports/status/disks.js';
import { describeParity, describeParityInMemory, parityDiskShortages } from '../../service/reports/status/parity.js';
import { LOST_FILES_HINT, lostFiles, summary } from '../../service/reports/status/sentences.js';
import {
  describeSuspect,
  suspectAdvice,
  suspectsOf,
  CRASH_LOOP_HINT,
  describeCrashLoops,
} from '../../service/reports/status/suspects.js';
import { startCommand } from '../hints/start-command.js';
import { checkCertificate, type PresentedCertificate } from './certificate-checks.js';
import { ok, problem, warning, type Finding, NO_CLUSTER } from './finding.js';
import { checkLayout } from './layout-checks.js';
import { checkSettings } from './setting-checks.js';

/** If the nodes' wall clocks differ by more than this, keys expire noticeably early or late after a failover. */
const MAX_SKEW_MS = 2_000;

const TLS_FLAGS =
  '--tls-ca FILE, the CA of the nodes, with --tls-cert and --tls-key if they require a client certificate';
const START_HINT = 'dcache cluster start, or dcache node start';
const LOGIN_HINT = '--user NAME with --password-file FILE, or DCACHE_USER and DCACHE_PASSWORD';

export interface ClusterProbe {
  nodeReport(address: string): Promise<NodeReport>;
  clusterReport(address: string): Promise<ClusterReport>;
  /** Returns the certificate that the node presents, or undefined if it does not use TLS. */
  certificate(address: string): Promise<PresentedCertificate | undefined>;
  /** Returns a node's wall clock in ms since the Unix epoch, with a resolution of one second. */
  wallClock(httpAddress: string): Promise<number>;
}

/**
 * Returns one finding per endpoint, followed by findings from the cluster's own report.
 * @param named Whether the operator specified the endpoints. Those of the default layout need not all be in use.
 */
export async function checkCluster(
  endpoints: readonly string[],
  probe: ClusterProbe,
  named: boolean,
): Promise<Finding[]> {
  const found = await Promise.all(endpoints.map((address) => checkEndpoint(address, probe)));
  const first = endpoints.find((_, i) => found[i]?.state === 'ok');
  // These nodes are running, but require TLS or credentials.
  const guarded = found.filter(({ fix }) => fix === TLS_FLAGS || fix === LOGIN_HINT);
  if (first === undefined && guarded.length > 0) return guarded;
  if (first === undefined) return named ? found : [noClusterFinding(endpoints)];
  const report = await probe.clusterReport(first);
  const lines = found
    .filter((_, i) => named || isUsed(endpoints[i], report))
    .map((finding) => (isDown(finding, report) ? { ...finding, fix: 'start it, as shown below' } : finding));
  const [clocks, certificates] = await Promise.all([checkClocks(report, probe), checkCertificates(report, probe)]);
  return [
    ...lines,
    checkService(report),
    ...checkSuspects(report),
    ...checkInternalErrors(report),
    ...checkLayout(report),
    ...checkSettings(report),
    ...checkStop(report),
    ...checkParity(report),
    ...checkParityDisks(report),
    ...clocks,
    ...certificates,
  ];
}

/** Returns a single finding, instead of one for each node of the default layout. */
function noClusterFinding(endpoints: readonly string[]): Finding {
  const message = `no node is reachable at ${endpoints.join(', ')}: ${NO_CLUSTER}`;
  return problem(
    'cluster',
    message,
    `${START_HINT}; if it is elsewhere: --endpoints HOST:PORT,... or DCACHE_ENDPOINTS`,
  );
}

function isUsed(address: string | undefined, { nodes }: ClusterReport): boolean {
  return nodes.some(({ clientAddress }) => clientAddress === address);
}

const checkOf = (address: string): string => `endpoint ${address}`;

async function checkEndpoint(address: string, probe: ClusterProbe): Promise<Finding> {
  const check = checkOf(address);
  try {
    const { nodeId, role, notServing } = await probe.nodeReport(address);
    if (notServing === '') return ok(check, `${nodeId} is reachable, ${role}`);
    return warning(check, `${nodeId} is reachable but not serving: ${notServing}`, 'dcache cluster status --watch');
  } catch (error) {
    const { code, message } = asDcacheError(error);
    const fix = `${START_HINT}; if the cluster is elsewhere: --endpoints HOST:PORT,... or DCACHE_ENDPOINTS`;
    if (error instanceof UnsafeAddress) return problem(check, message, TLS_FLAGS);
    if (code === 'NOT_AUTHENTICATED') return problem(check, message, LOGIN_HINT);
    return problem(check, code === 'UNREACHABLE' ? 'unreachable' : message, fix);
  }
}

/**
 * Returns whether the finding concerns a node that the cluster reports as down. The cluster's finding then says how to
 * start it.
 */
function isDown({ check, state }: Finding, { nodes }: ClusterReport): boolean {
  return state !== 'ok' && nodes.some(({ up, clientAddress }) => !up && check === checkOf(clientAddress));
}

function checkService(report: ClusterReport): Finding {
  const { nodes, needed } = report;
  const down = nodes.filter((node) => !node.up);
  const start = [...new Set(down.map((node) => startCommand(node, report)))].join(' and ');
  if (machinesUp(report) < needed) return problem('cluster', summary(report), start);
  if (down.length > 0) return warning('cluster', summary(report), start);
  if (suspectsOf(report).length > 0) return warning('cluster', summary(report), 'dcache cluster recover --explain');
  return ok('cluster', summary(report));
}

function checkInternalErrors(report: ClusterReport): Finding[] {
  return describeInternalErrors(report).map(({ severity, text, toDo }) =>
    (severity === 'problem' ? problem : warning)('internal errors', text, toDo.join('; ') || 'dcache cluster status'),
  );
}

function checkSuspects(report: ClusterReport): Finding[] {
  return [
    ...suspectsOf(report).map((suspect) =>
      warning('slow node', describeSuspect(suspect), suspectAdvice(suspect).join('; ')),
    ),
    ...describeCrashLoops(report).map((line) => warning('restarts', line, CRASH_LOOP_HINT)),
  ];
}

/** Warns about data that a shutdown of all nodes would lose, although the operator did not choose that. */
function checkStop(report: ClusterReport): Finding[] {
  const check = 'persistence';
  const findings = [
    ...lostFiles(report).map((line) => problem(check, line, LOST_FILES_HINT)),
    ...diskProblems(report).map((lack) => warning(check, lack, DISK_SPACE_HINT)),
  ];
  const unjournaled = missingJournal(report);
  if (unjournaled !== undefined) findings.push(warning(check, unjournaled, JOURNAL_HINT));
  const nodesWith = (persist: string | undefined): string =>
    report.nodes
      .filter(({ ecc }) => ecc !== undefined && ecc.persistence?.persist === persist)
      .map(({ nodeId }) => nodeId)
      .join(', ');
  if (nodesWith(undefined) !== '') {
    const message = `the release of ${nodesWith(undefined)} writes nothing to disk: stopping all nodes empties the cluster`;
    findings.push(warning(check, message, 'do a rolling upgrade: dcache cluster restart'));
  }
  const [weakest, ...stronger] = PERSISTS.filter((persist) => nodesWith(persist) !== '');
  if (stronger.length > 0) {
    const message = `--persist is ${weakest} at ${nodesWith(weakest)} only`;
    findings.push(warning(check, message, `dcache cluster persist ${stronger.at(-1)}`));
  }
  return findings;
}

/** Parity in memory is no fault, because the operator has chosen the setting, or `checkStop` says what is missing. */
function checkParity(report: ClusterReport): Finding[] {
  const [inMemory, onDisk] = [describeParityInMemory(report), describeParity(report)];
  if (inMemory === undefined) return onDisk === '' ? [] : [ok('parity', onDisk)];
  const remedy = missingJournal(report) === undefined ? ': dcache cluster persist everysec' : '';
  return [ok('parity', `${inMemory}${remedy}`)];
}

function checkParityDisks(report: ClusterReport): Finding[] {
  return parityDiskShortages(report).map(({ text, fullBytes }) =>
    warning(
      'parity',
      text,
      `give its data directory ${formatBytes(diskBytesFor('everysec', fullBytes))} of disk space`,
    ),
  );
}

async function checkCertificates({ nodes }: ClusterReport, probe: ClusterProbe): Promise<Finding[]> {
  const up = nodes.filter((node) => node.up);
  const findings = await Promise.all(
    up.map(async ({ nodeId, clientAddress }) => {
      const shown = await probe.certificate(clientAddress);
      const { host = '' } = parseAddress(clientAddress) ?? {};
      return shown && checkCertificate(nodeId, host, shown, Date.now());
    }),
  );
  return findings.filter((finding) => finding !== undefined);
}

function checkClocks({ nodes }: ClusterReport, probe: ClusterProbe): Promise<Finding[]> {
  const reachable = nodes.filter(({ up, httpAddress }) => up && httpAddress !== '');
  return Promise.all(reachable.map((node) => checkClock(node, probe)));
}

async function checkClock({ nodeId, httpAddress }: NodeReport, probe: ClusterProbe): Promise<Finding> {
  const check = `clock of ${nodeId}`;
  let remoteMs: number;
  try {
    remoteMs = await probe.wallClock(httpAddress);
  } catch (error) {
    const reason = reasonOf(error);
    const fix = 'run dcache doctor on its machine, or set an --http-listen that is reachable from here';
    return warning(check, `not compared: ${httpAddress} does not report its time (${reason})`, fix);
  }
  const skewMs = Math.abs(remoteMs - Date.now());
  if (skewMs <= MAX_SKEW_MS) return ok(check, 'agrees with this machine');
  const message = `${Math.round(skewMs / 1000)} s of skew from this machine; keys may expire too early or too late`;
  return problem(check, message, 'sudo timedatectl set-ntp true, on that machine and on this one');
}
