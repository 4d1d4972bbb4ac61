/** Keeps a cluster setting on for as long as this process lives (node/config/setting-leases.ts). */
import { randomUUID } from 'node:crypto';
import { type Connection, splitEndpoints } from '../admin/connection.js';
import { callNode } from '../net/grpc/cluster-client.js';
import { LEASE_MS, type LeasedSetting } from '../service/live-settings.js';
import type { ClusterReport } from '../service/reports/cluster-report.js';
import { callCluster } from '../admin/call-cluster.js';

const RENEWALS_PER_LEASE = 5;

export class SettingLease {
  private readonly name: LeasedSetting;
  private readonly connection: Connection;
  /** The given nodes may fail meanwhile, so it includes all others. */
  private readonly endpoints: string[];
  private readonly holder: string;
  private timer: NodeJS.Timeout | undefined;
  private renewal: Promise<void> | undefined;

  constructor(name: LeasedSetting, connection: Connection, { nodes }: ClusterReport, holderPrefix = '') {
    this.holder = holderPrefix + randomUUID();
    this.name = name;
    this.connection = connection;
    this.endpoints = [
      ...splitEndpoints(connection.endpoints),
      ...nodes.filter(({ up }) => up).map(({ clientAddress }) => clientAddress),
    ];
  }

  /** @param renewal With `lease`, the setting is switched on again if it has ended meanwhile. */
  async acquire(renewal: 'lease' | 'renew'): Promise<void> {
    await this.send('lease');
    const renew = (): void => {
      this.renewal ??= this.send(renewal)
        // The next renewal tries another node first. The work itself reports a cluster that stays unavailable.
        .catch(() => void this.endpoints.push(...this.endpoints.splice(0, 1)))
        .finally(() => (this.renewal = undefined));
    };
    this.timer ??= setInterval(renew, LEASE_MS[this.name] / RENEWALS_PER_LEASE).unref();
  }

  async stopRenewing(): Promise<void> {
    clearInterval(this.timer);
    await this.renewal;
  }

  async release(): Promise<void> {
    await this.stopRenewing();
    await this.send('release');
  }

  private async send(action: 'lease' | 'renew' | 'release'): Promise<void> {
    const value = `${action}:${this.holder}`;
    await callCluster({ ...this.connection, endpoints: this.endpoints.join(',') }, (address, ...rest) =>
      callNode(address, 'changeSettings', { changes: { [this.name]: value } }, ...rest),
    );
  }
}
