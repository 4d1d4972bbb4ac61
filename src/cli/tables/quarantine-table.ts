/** Formats quarantines for display and for JSON. */
import { formatKey, formatLine } from '../../base/bytes.js';
import { WHOLE_STORE } from '../../core/cluster/containment/strikes.js';
import { databaseOf, nameOf } from '../../protocol/databases.js';
import type { QuarantineReport } from '../../service/containment/quarantine-admin.js';
import { formatTime } from '../../service/reports/status/internal-errors.js';
import { plainTable } from './tables.js';

const COLUMNS = ['id', 'trigger', 'state', 'strikes', 'since', 'node', 'error'];
/** Of a long key, a table shows this many characters. */
const SHOWN_LENGTH = 40;

export function quarantineTable(quarantines: readonly QuarantineReport[]): string {
  const rows = quarantines.map((each) => {
    const { id, state, strikes, sinceMs, nodeId, error } = each;
    return [id, describeTrigger(each), state, strikes, formatTime(sinceMs), nodeId, error];
  });
  return plainTable(COLUMNS, rows);
}

/** Returns a phrase like "key cart:7 (database 2)" or "job flush of partition 3.1". */
export function describeTrigger({ key, keyBytes, job, partition }: QuarantineReport): string {
  if (key === undefined) return partition === WHOLE_STORE ? `job ${job}` : `job ${job} of partition ${partition}`;
  const { name, database, nameBytes } = splitKey(key, keyBytes);
  const line = formatLine(name);
  const shown = name.length === nameBytes ? line : `${line.slice(0, SHOWN_LENGTH)}... (${nameBytes} bytes)`;
  return `key ${shown}${database === 0 ? '' : ` (database ${database})`}`;
}

export function quarantineJson({ id, key, keyBytes, ...rest }: QuarantineReport): object {
  if (key === undefined) return { id, kind: 'job', ...rest };
  const { name, database, nameBytes } = splitKey(key, keyBytes);
  const length = { keyBytes: nameBytes, isTruncated: name.length < nameBytes };
  return { id, kind: 'key', ...formatKey(name), ...length, database, ...rest };
}

function splitKey(key: Uint8Array, keyBytes: number): { name: Uint8Array; database: number; nameBytes: number } {
  const name = nameOf(key);
  return { name, database: databaseOf(key), nameBytes: keyBytes - (key.length - name.length) };
}
