/** Declares the settings that change while the cluster runs. config/node-settings.ts implements them. */

/** The names are those of Redis, which lacks those from `compression` on. */
export const LIVE_SETTINGS = [
  'maxmemory',
  'maxmemory-policy',
  'slowlog-log-slower-than',
  'timeout',
  'min-replicas-to-write',
  'compression',
  'pause-expiry',
  'remove-slow-nodes',
  'cluster-port-events',
  'use-memory-slack',
  'protect-collections',
] as const;
export type LiveSetting = (typeof LIVE_SETTINGS)[number];

export function isLiveSetting(name: string): name is LiveSetting {
  return LIVE_SETTINGS.some((known) => known === name);
}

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
