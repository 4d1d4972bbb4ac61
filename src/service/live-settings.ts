/** Declares the settings that change while the cluster runs. config/node-settings.ts implements them. */

/** The names are those of Redis, which lacks those from `compression` on. */
export const LIVE_SETTINGS = [
  'maxmemory',
  'maxmemory-policy',
  'slowlog-log-slower-than',
  'timeout',
  'tcp-keepalive',
  'min-replicas-to-write',
  'compression',
  'pause-expiry',
  'remove-slow-nodes',
  'cluster-port-events',
  'use-memory-slack',
  'protect-collections',
  'reuse-holes',
] as const;
export type LiveSetting = (typeof LIVE_SETTINGS)[number];

export function isLiveSetting(name: string): name is LiveSetting {
  return LIVE_SETTINGS.some((known) => known === name);
}

/**
 * The settings that a tool switches on for its own run, each with the duration of its lease. The value `lease` works
 * like `yes`, but ends unless the value `renew` follows in time. A replay must start again if its pause ends, so that
 * lease is long.
 */
export const LEASE_MS = { 'use-memory-slack': 5_000, 'pause-expiry': 60_000 } as const;
export type LeasedSetting = keyof typeof LEASE_MS;
/** While a holder with this prefix leases `pause-expiry`, only imports may write (I195). */
export const IMPORT_HOLDER = 'import-';

/** New values by name. An empty value resets the setting to each node's own. */
export type SettingChanges = Readonly<Record<string, string>>;

export interface LiveSettings {
  /** The values in force on this node, as CONFIG GET reports them. */
  readonly values: Readonly<Record<LiveSetting, string>>;
  /** This node's part of `maxmemory`, which the workers of a machine share. It is 0 without a limit. */
  readonly ownLimitBytes: number;
  /** The values that have been set for the cluster, and override those of the nodes. */
  readonly overrides: Readonly<Partial<Record<LiveSetting, string>>>;
  /** Whether `cluster-port-events` is `local`. */
  readonly hasLocalEvents: boolean;
  /** Calls `listener` after each change, until the returned function is called. */
  subscribe(listener: () => void): () => void;
  /** Returns why the setting cannot have this value, or undefined if it can. */
  problemOf(name: LiveSetting, text: string): string | undefined;
  /** Makes all changes or none, for the whole cluster. Rejects with INVALID_ARGUMENT for a bad name or value. */
  change(changes: SettingChanges): Promise<void>;
}
