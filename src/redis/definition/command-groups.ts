/** Describes what the commands of a group have in common. Every data type is a group. */
import { DATA_TYPES } from '../../protocol/data-types.js';
import type { CommandGroup } from '../spec/command-spec.js';

/** The Redis ACL categories that have commands here, in Redis's order. */
export const CATEGORIES = [
  'keyspace',
  'read',
  'write',
  'set',
  'sortedset',
  'list',
  'hash',
  'string',
  'bitmap',
  'hyperloglog',
  'geo',
  'stream',
  'pubsub',
  'fast',
  'slow',
  'dangerous',
  'connection',
  'transaction',
  'scripting',
  'json',
] as const;
export type Category = (typeof CATEGORIES)[number];

interface GroupRow {
  readonly aclCategory?: Category;
  /** How the values of its keys are stored. It is absent unless its commands read or write keys themselves. */
  readonly storage?: 'bytes' | 'fields' | 'any';
}

export const COMMAND_GROUPS: Readonly<Record<CommandGroup, GroupRow>> = {
  ...DATA_TYPES,
  bitmap: { aclCategory: 'bitmap', storage: 'bytes' },
  hyperloglog: { aclCategory: 'hyperloglog', storage: 'bytes' },
  geo: { aclCategory: 'geo', storage: 'fields' },
  generic: { aclCategory: 'keyspace', storage: 'any' },
  connection: { aclCategory: 'connection' },
  transactions: { aclCategory: 'transaction' },
  scripting: { aclCategory: 'scripting' },
  pubsub: { aclCategory: 'pubsub' },
  server: {},
  cluster: {},
};
