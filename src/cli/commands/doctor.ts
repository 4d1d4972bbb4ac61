import { Flags } from '@oclif/core';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { parseDuration, splitEndpoints } from '../../admin/connection.js';
import { credentialsOf } from '../../admin/credentials.js';
import { parseAddress } from '../../base/address.js';
import { DcacheError, EXIT_NEGATIVE, UnsafeAddress } from '../../base/errors.js';
import { DEFAULT_ENDPOINT_COUNT } from '../../core/cluster/default-layout.js';
import { fetchClusterReport, fetchNodeReport } from '../../net/grpc/cluster-client.js';
import { clientDialer, pemOf, type ClientCredentials } from '../../net/security/client-dialer.js';
import type { Dialer } from '../../net/security/dialer.js';
import { resolveDataDir } from '../../node/config/data-dir.js';
import { readMachineLimits } from '../../platform/system/machine-limits.js';
import { BaseCommand, connectionFlags } from '../base-command.js';
import { checkAddons } from '../doctor/addon-checks.js';
import { checkOwnCertificate, fetchCertificate } from '../doctor/certificate-checks.js';
import { checkCluster, type ClusterProbe } from '../doctor/cluster-checks.js';
import { formatFindings } from '../doctor/finding.js';
import { findInstallation } from '../doctor/installation.js';
import { checkDataDir, checkLimits, checkNode, checkPorts } from '../doctor/machine-checks.js';

export default class Doctor extends BaseCommand {
  static override summary = 'Diagnose problems with nodes and clients, and suggest fixes';
  static override description =
    'Checks Node, the native addons, the data directory, the ports of the default layout, each endpoint, and ' +
    'the clocks and certificates of the nodes. The exit code is 1 if there is a problem; warnings do not ' +
    'count.';
  static override examples = ['<%= config.bin %> doctor', '<%= config.bin %> doctor --endpoints 10.0.0.1:7101 --json'];
  static override flags = {
    ...connectionFlags,
    timeout: Flags.string({
      description: 'timeout for each node, like 500ms or 5s',
      env: 'DCACHE_TIMEOUT',
      default: '2s',
      helpValue: 'TIME',
    }),
    'data-dir': Flags.string({
      description: "directory that would hold the nodes' data",
      env: 'DCACHE_DATA_DIR',
      default: '.dcache',
    }),
    nodes: Flags.integer({
      description: 'number of nodes in the default layout whose ports are checked',
      env: 'DCACHE_NODES',
      default: DEFAULT_ENDPOINT_COUNT,
      min: 1,
    }),
  };

  async run(): Promise<object> {
    const { flags, metadata } = await this.parse(Doctor);
    const named = metadata.flags['endpoints']?.setFromDefault !== true;
    const probe = networkProbe(parseDuration('timeout', flags.timeout), credentialsOf(flags));
    const { tls } = credentialsOf(flags);
    const own = typeof tls === 'object' && tls.cert !== undefined ? [checkOwnCertificate(tls.cert, Date.now())] : [];
    const runsNode = (address: string): Promise<boolean> => answers(probe.nodeReport(address));
    const [dataDir, ports, cluster] = await Promise.all([
      checkDataDir(resolveDataDir(flags['data-dir'])),
      checkPorts(flags.nodes, runsNode, flags['base-port']),
      checkCluster(splitEndpoints(flags.endpoints), probe, named),
    ]);
    const findings = [
      checkNode(),
      ...checkAddons(findInstallation(this.config.root)),
      ...checkLimits(readMachineLimits()),
      dataDir,
      ...ports,
      ...own,
      ...cluster,
    ];
    this.printNotice(formatFindings(findings));
    if (findings.some(({ state }) => state === 'problem')) process.exitCode = EXIT_NEGATIVE;
    return { findings };
  }
}

function networkProbe(timeoutMs: number, credentials: ClientCredentials): ClusterProbe {
  const dialer = clientDialer(credentials);
  const { tls } = credentials;
  const files = typeof tls === 'object' && tls.clusterSecret === undefined ? tls : undefined;
  return {
    nodeReport: (address) => fetchNodeReport(address, timeoutMs, dialer),
    clusterReport: (address) => fetchClusterReport(address, timeoutMs, dialer),
    certificate: async (address) =>
      files === undefined ? undefined : fetchCertificate(address, pemOf(files), timeoutMs),
    wallClock: (httpAddress) => wallClockAt(httpAddress, dialer, timeoutMs),
  };
}

/** Reads a node's wall clock from the Date header of an HTTP response. */
async function wallClockAt(httpAddress: string, dialer: Dialer, timeoutMs: number): Promise<number> {
  const { host = '', port = 0 } = parseAddress(httpAddress) ?? {};
  const signal = AbortSignal.timeout(timeoutMs);
  const request = get({ host, port, path: '/healthz', signal, createConnection: () => dialer.connect({ host, port }) });
  const [response] = (await once(request, 'response', { signal })) as [IncomingMessage];
  response.destroy();
  const date = Date.parse(response.headers.date ?? '');
  if (Number.isNaN(date)) throw new Error('its response has no Date header');
  return date;
}

async function answers(report: Promise<unknown>): Promise<boolean> {
  try {
    await report;
    return true;
  } catch (error) {
    // A node that requires TLS or a password is running too.
    if (error instanceof DcacheError) return error instanceof UnsafeAddress || error.code === 'NOT_AUTHENTICATED';
    throw error;
  }
}
