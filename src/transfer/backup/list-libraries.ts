/** Reads the function libraries of a cluster for `kv dump`. Only the Redis port lists them. */
import type { Connection } from '../../admin/connection.js';
import { fetchReport } from '../../admin/report-source.js';
import { DcacheError } from '../../base/errors.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { Target } from '../migrate/target.js';
import { librariesIn, LIST_LIBRARIES } from '../redis-source/primaries.js';

/** Returns the code of each library. If they cannot be read, it reports that and returns null. */
export async function listLibraries(connection: Connection, omissions: OmissionReport): Promise<Buffer[] | null> {
  let target: Target | undefined;
  try {
    // A cluster without a Redis port can neither load nor call functions.
    if ((await fetchReport(connection)).nodes.every(({ redisAddress }) => redisAddress === '')) return [];
    target = await Target.open(connection);
    const [reply] = await target.send([LIST_LIBRARIES]);
    if (reply instanceof Error) throw new DcacheError('UNREACHABLE', reply.message);
    return [...new Map(librariesIn(reply)).values()];
  } catch (error) {
    if (!(error instanceof DcacheError)) throw error;
    // A dump has what its user may read, as with the keys.
    const add = error.code === 'NOT_ALLOWED' ? 'addTolerated' : 'add';
    omissions[add]('function', Buffer.from('any libraries'), error.message);
    return null;
  } finally {
    target?.close();
  }
}
