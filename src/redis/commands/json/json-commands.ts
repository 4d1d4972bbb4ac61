/** Lists the commands of RedisJSON 2 (docs/guides/json.md). */
import { type Command, type CommandFlag, toCommand } from '../../definition/command.js';
import { handlerOf, type JsonHandler } from './json-call.js';
import { arrindex, arrlen, debug, get, mget, objkeys, objlen, resp, strlen, type } from './json-reads.js';
import { arithmetic, arrappend, arrinsert, arrpop, arrtrim, strappend, toggle } from './json-updates.js';
import { clear, del, merge, mset, set } from './json-writes.js';
import { withWholeGet, withWholeSet } from './whole-documents.js';

function withFlags(...flags: readonly CommandFlag[]) {
  return (suffix: string, arity: number, usage: string, summary: string, handler: JsonHandler): Command => {
    const name = `json.${suffix}`;
    return toCommand('json', { name, arity, flags, since: '8.0.0', usage, summary, handler: handlerOf(name, handler) });
  };
}

const read = withFlags('readonly');
const write = withFlags('write', 'denyoom');
const removal = withFlags('write');

const GET_USAGE = 'key [INDENT text] [NEWLINE text] [SPACE text] [path ...]';
const DEL = removal('del', -2, 'key [path]', 'Deletes values, or the document', del);

export const JSON_COMMANDS: readonly Command[] = [
  withWholeSet(write('set', -4, 'key path value [NX | XX]', 'Sets a document, or values in it', set)),
  { ...write('mset', -4, 'key path value [key path value ...]', 'Sets values atomically', mset), keys: [1, -1, 3] },
  write('merge', -4, 'key path value', 'Applies a merge patch to values', merge),
  withWholeGet(read('get', -2, GET_USAGE, 'Returns values as JSON', get)),
  { ...read('mget', -3, 'key [key ...] path', 'Returns values of several documents', mget), keys: [1, -2, 1] },
  DEL,
  { ...DEL, name: 'json.forget' },
  removal('clear', -2, 'key [path]', 'Empties containers, and sets numbers to 0', clear),
  read('type', -2, 'key [path]', 'Returns the types of values', type),
  write('toggle', 3, 'key path', 'Negates booleans', toggle),
  write('numincrby', 4, 'key path number', 'Adds to numbers', arithmetic('+')),
  write('nummultby', 4, 'key path number', 'Multiplies numbers', arithmetic('*')),
  write('strappend', -3, 'key [path] value', 'Appends to strings', strappend),
  read('strlen', -2, 'key [path]', 'Returns the lengths of strings in bytes', strlen),
  write('arrappend', -4, 'key path value [value ...]', 'Appends to arrays', arrappend),
  write('arrinsert', -5, 'key path index value [value ...]', 'Inserts into arrays', arrinsert),
  read('arrindex', -4, 'key path value [start [stop]]', 'Finds a value in arrays', arrindex),
  read('arrlen', -2, 'key [path]', 'Returns the lengths of arrays', arrlen),
  removal('arrpop', -2, 'key [path [index]]', 'Removes and returns an element of each array', arrpop),
  removal('arrtrim', 5, 'key path start stop', 'Trims arrays to a range', arrtrim),
  read('objkeys', -2, 'key [path]', 'Returns the names in objects', objkeys),
  read('objlen', -2, 'key [path]', 'Returns the sizes of objects', objlen),
  read('resp', -2, 'key [path]', 'Returns values as nested replies', resp),
  { ...read('debug', -2, 'MEMORY key [path]', 'Returns the uncompressed sizes of values', debug), keys: [2, 2, 1] },
];
