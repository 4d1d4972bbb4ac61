/** Describes the live settings that the nodes report. */
import { formatBytes } from '../../../base/amounts.js';
import type { ClusterReport } from '../cluster-report.js';

export interface SettingSummary {
  readonly name: string;
  /** The value, or if the nodes disagree, each value with its nodes. */
  readonly text: string;
  readonly isUniform: boolean;
  readonly source: 'cluster' | 'node';
  /** The values by node id. */
  readonly values: Readonly<Record<string, string>>;
}

/** Nodes that are down or have not caught up are left out. */
export function summarizeSettings({ nodes }: ClusterReport): SettingSummary[] {
  const names = new Set(nodes.flatMap(({ settings }) => Object.keys(settings?.values ?? {})));
  return [...names].map((name) => {
    const values: Record<string, string> = {};
    const holders = new Map<string, string[]>();
    for (const { nodeId, settings } of nodes) {
      const value = settings?.values[name];
      if (value === undefined) continue;
      values[nodeId] = value;
      holders.set(value, [...(holders.get(value) ?? []), nodeId]);
    }
    const isUniform = holders.size === 1;
    const parts = [...holders].map(([value, ids]) => present(name, value) + (isUniform ? '' : ` at ${ids.join(', ')}`));
    const source = nodes.some(({ settings }) => settings?.overrides[name] !== undefined) ? 'cluster' : 'node';
    return { name, text: parts.join('; '), isUniform, source, values };
  });
}

/** Names the eviction policy if there is a limit, and the settings that override the nodes' flags. */
export function settingLines(report: ClusterReport): string[] {
  const settings = summarizeSettings(report);
  const policy = settings.find(({ name }) => name === 'maxmemory-policy');
  const overrides = settings.filter(({ source }) => source === 'cluster').map(({ name, text }) => `${name} ${text}`);
  return [
    ...(policy !== undefined && report.nodes.some(({ capBytes }) => capBytes > 0)
      ? [`eviction policy: ${policy.text}`]
      : []),
    ...(overrides.length > 0 ? [`set for the cluster: ${overrides.join(', ')}`] : []),
  ];
}

export const RESUME_EXPIRY = 'dcache cluster config pause-expiry no';

/** Returns a sentence if expiry is paused. */
export function describeExpiryPause({ nodes }: ClusterReport): string | undefined {
  const since = nodes.map(({ settings }) => settings?.overrides['pause-expiry']).find((each) => each !== undefined);
  if (since === undefined) return undefined;
  return `no key expires: expiry has been paused ${present('pause-expiry', since)}, as it is during a migration or the restore of an AOF`;
}

function present(name: string, value: string): string {
  if (name === 'pause-expiry' && value !== 'no') return `since ${new Date(Number(value)).toISOString()}`;
  if (name !== 'maxmemory') return value;
  return value === '0' ? 'off' : formatBytes(Number(value));
}
