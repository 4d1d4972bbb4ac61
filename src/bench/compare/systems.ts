/** Lists the systems that can be compared. */
import { DcacheError } from '../../base/errors.js';

/**
 * The systems, in the order in which they are started and reported. `redis-wait` is Redis with m replicas and a WAIT
 * m shared by concurrent SETs. `redis-wait-each` is the same, but with one connection per client and one WAIT per SET.
 */
export const SYSTEMS = ['ecc', 'raft', 'redis', 'redis-wait', 'redis-wait-each', 'memcached', 'etcd'] as const;
export type SystemName = (typeof SYSTEMS)[number];

/**
 * Parses a list of systems. Throws INVALID_ARGUMENT.
 * @param text Comma-separated system names.
 */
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
