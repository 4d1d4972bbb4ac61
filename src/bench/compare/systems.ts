/** The systems that can be compared. */
import { DcacheError } from '../../base/errors.js';

/**
 * In the order in which they are started and take turns. `redis-wait` is Redis with m replicas and WAIT m, which sets share that are
 * under way at once; `redis-wait-each` the same with a connection for each client and a WAIT for each set.
 */
export const SYSTEMS = ['ecc', 'raft', 'redis', 'redis-wait', 'redis-wait-each', 'memcached', 'etcd'] as const;
export type SystemName = (typeof SYSTEMS)[number];

/** Throws INVALID_ARGUMENT. @param text names with commas between them */
export function parseSystems(text: string): SystemName[] {
  const names = text.split(',').map((name) => name.trim());
  const unknown = names.find((name) => !SYSTEMS.some((system) => system === name));
  if (unknown !== undefined)
    throw new DcacheError(
      'INVALID_ARGUMENT',
      `--only has the unknown system "${unknown}"; use a comma-separated list of ${SYSTEMS.join(', ')}`,
    );
  const wanted = SYSTEMS.filter((system) => names.includes(system));
  if (wanted.length < 2) throw new DcacheError('INVALID_ARGUMENT', '--only names one system; a comparison needs two');
  return wanted;
}
