/** The numbers by which clients choose databases (store/databases.ts). */
import { DATABASES } from '../../store/databases.js';
import { CommandError, integer } from './command.js';
import type { RedisNode } from '../server/redis-client.js';

export const NOT_YET =
  'databases other than 0 need release 0.3.0 on all nodes: dcache cluster status lists the older nodes';

/** @throws CommandError */
export function databaseNumber(bytes: Buffer): number {
  const number = integer(bytes);
  if (number < 0 || number >= DATABASES) throw new CommandError('ERR DB index is out of range');
  return number;
}

/** @param refusal what clients of Redis Cluster are told, who have database 0 alone. @throws CommandError */
export function requireDatabase({ owners, service }: RedisNode, database: number, refusal: string): void {
  if (database === 0) return;
  if (owners !== undefined) throw new CommandError(`ERR ${refusal} in cluster mode`);
  if (!service.hasDatabases) throw new CommandError(`ERR ${NOT_YET}`);
}

/** The database of what follows a SELECT in a transaction. One that is refused changes nothing, as EXEC will tell. */
export function databaseBehind(node: RedisNode, before: number, [index]: readonly Buffer[]): number {
  try {
    const database = index === undefined ? before : databaseNumber(index);
    requireDatabase(node, database, '');
    return database;
  } catch (error) {
    if (error instanceof CommandError) return before;
    throw error;
  }
}
