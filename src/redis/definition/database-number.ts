/** Parses the numbers by which clients select databases (store/databases.ts). */
import { DATABASES } from '../../protocol/databases.js';
import type { RedisNode } from '../client/redis-client.js';
import { CommandError, integer } from './command.js';

/** @throws CommandError if the number is invalid or out of range. */
export function databaseNumber(bytes: Buffer): number {
  const number = integer(bytes);
  if (number < 0 || number >= DATABASES) throw new CommandError('ERR DB index is out of range');
  return number;
}

/**
 * @param refusal The error for Redis Cluster clients, which have only database 0.
 * @throws CommandError if the database is not available.
 */
export function requireDatabase({ owners }: RedisNode, database: number, refusal: string): void {
  if (database !== 0 && owners !== undefined) throw new CommandError(`ERR ${refusal} in cluster mode`);
}

/**
 * Returns the database of the commands after a SELECT in a transaction. A refused SELECT changes nothing, and EXEC
 * reports its error.
 */
export function databaseAfter(node: RedisNode, before: number, [index]: readonly Buffer[]): number {
  try {
    const database = index === undefined ? before : databaseNumber(index);
    requireDatabase(node, database, '');
    return database;
  } catch (error) {
    if (error instanceof CommandError) return before;
    throw error;
  }
}
