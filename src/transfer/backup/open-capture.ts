/** Captures the cluster that a command's flags name. */
import { tmpdir } from 'node:os';
import type { Connection } from '../../admin/connection.js';
import { dialerOf } from '../../admin/credentials.js';
import { takeCapture } from '../../node/backup/take-capture.js';
import type { SpoolFile } from '../../platform/disk/spool-file.js';
import { whileStreaming } from '../../platform/system/heap-limits.js';
import type { SpooledCapture } from '../../redis/backup/spooled-capture.js';
import { reportSource } from '../../admin/report-source.js';

export interface CaptureOptions {
  readonly tempDir?: string | undefined;
  /** Reports the bytes read from the nodes. They begin at 0 again if the capture restarts. */
  readonly onProgress: (bytes: number, total: number) => void;
}

/** Resolves when the nodes are no longer needed. The caller must close the capture. */
export function openCapture(
  connection: Connection,
  { tempDir = tmpdir(), onProgress }: CaptureOptions,
): Promise<SpooledCapture<SpoolFile>> {
  const source = reportSource(connection);
  return whileStreaming(() =>
    takeCapture({ dialer: dialerOf(connection), tempDir, report: () => source.fetch(), onProgress }),
  );
}
