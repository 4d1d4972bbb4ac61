/** This module lists the single-key commands, which run on their own or as parts of a transaction. */
import type { KeyRequest, RequestOf } from '../../../protocol/requests.js';
import { append, overwrite } from './append.js';
import { byKind, type KeyCommand, type KeyWriteCommand, type SingleWrite, type ValueWriteCommand } from './command.js';
import { changeHash } from './change-hash.js';
import { deletion } from './delete.js';
import { expire } from './expire.js';
import { get, inspect } from './get.js';
import { add, increment } from './increment.js';
import { set } from './set.js';

export const VALUE_WRITES: { readonly [Type in Exclude<SingleWrite, 'change-hash'>]: ValueWriteCommand<Type> } = {
  set,
  delete: deletion,
  expire,
  increment,
  add,
  append,
  overwrite,
};

export const KEY_WRITES: { readonly [Type in SingleWrite]: KeyWriteCommand<Type> } = {
  ...VALUE_WRITES,
  'change-hash': changeHash,
};

export const KEY_COMMANDS: { readonly [Type in KeyRequest['type']]: KeyCommand<RequestOf<Type>> } = {
  get,
  inspect,
  ...KEY_WRITES,
};

export function keyCommandOf(request: KeyRequest): KeyCommand<KeyRequest> {
  return KEY_COMMANDS[request.type];
}

/** The single-key commands by their log kinds. */
export const KEY_COMMAND_OF_KIND = byKind<KeyRequest>(Object.values(KEY_COMMANDS));
