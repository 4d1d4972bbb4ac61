/** Defines what the Redis port needs for SAVE and SYNC. node/backup/node-backups.ts implements it. */

export const DUMP_FILE = 'dump.rdb';

export interface SaveStatus {
  /** When the file was written or, without one, when the node started. */
  readonly savedAtMs: number;
  readonly saves: number;
  /** The number of writes that this node's clients had made when the last successful save began. */
  readonly savedWrites?: number;
  /** Whether the last save has failed. */
  readonly hasFailed: boolean;
  readonly lastDurationMs?: number;
  /** Set while a save is in progress. */
  readonly startedAtMs?: number | undefined;
}

export interface Backups {
  /** The absolute path of the directory of `DUMP_FILE`. */
  readonly folder: string;
  readonly status: SaveStatus;
  /** Resolves with the reason if `save` could not make the cluster's writes durable. */
  refusal(): Promise<string | undefined>;
  /**
   * Makes all acknowledged writes durable, and replaces `DUMP_FILE`. Resolves with the reason if that has failed, which is
   * also logged. Calls must not overlap.
   */
  save(): Promise<string | undefined>;
  /** Captures the cluster. Each call of `rdb` yields the same file, in chunks that are borrowed until the next one. */
  withRdb(use: (rdb: () => AsyncIterable<Uint8Array>) => Promise<void>, isWanted: () => boolean): Promise<void>;
}

/** Returns the `rdb_*` fields of INFO. */
export function saveFields(
  { savedAtMs, saves, hasFailed, lastDurationMs, startedAtMs, savedWrites = 0 }: SaveStatus,
  writes: number,
): Record<string, string | number> {
  return {
    rdb_changes_since_last_save: writes - savedWrites,
    rdb_bgsave_in_progress: Number(startedAtMs !== undefined),
    rdb_last_save_time: Math.floor(savedAtMs / 1000),
    rdb_last_bgsave_status: hasFailed ? 'err' : 'ok',
    rdb_last_bgsave_time_sec: lastDurationMs === undefined ? -1 : Math.round(lastDurationMs / 1000),
    rdb_current_bgsave_time_sec: startedAtMs === undefined ? -1 : Math.round((Date.now() - startedAtMs) / 1000),
    rdb_saves: saves,
  };
}
