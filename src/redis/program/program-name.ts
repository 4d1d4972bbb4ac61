/** Names a program for the work queue and for operators, without decoding all of it. */
import { ByteReader, MalformedBytes } from '../../base/byte-reader.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { ITEMS_PER_SLICE } from '../../base/paced.js';
import { LARGE_COMMAND } from '../../base/scheduling/slices.js';
import type { Script } from '../../protocol/requests.js';
import { STAGED_TAG } from '../../protocol/staged-program.js';
import { splitClientScope } from './client-scope.js';
import { isCommandList, LazyProgram, textOf } from './program.js';
import { type BatchedProgram, decodeBatch, LazyBatch } from './program-batch.js';

/** Returns the name of the program's only command if `known` has it, `exec` for other commands, or `eval`. */
export function programName(script: Script, known: ReadonlyMap<string, unknown>): string {
  const nameOf = (word: Uint8Array | undefined): string => (word && known.has(textOf(word)) ? textOf(word) : 'exec');
  try {
    const first = script instanceof LazyProgram ? script : firstOfBatch(script);
    if (first instanceof LazyProgram) {
      const { decoded } = first;
      return 'commands' in decoded ? nameOf(decoded.commands[0]?.[0]) : 'eval';
    }
    const scoped = withoutStagedKeys(first.program);
    if (scoped === undefined) return LARGE_COMMAND;
    const { program } = splitClientScope(scoped);
    return isCommandList(program) ? nameOf(onlyCommandOf(program)) : 'eval';
  } catch (error) {
    if (error instanceof MalformedBytes) return 'eval'; // Its execution reports the error.
    throw error;
  }
}

/** See `ScriptEngine`. */
export function replacementsOf(script: Script): 'sets' | 'deletes' | undefined {
  if (script instanceof LazyProgram) return undefined;
  try {
    const names = (batchOf(script) ?? [{ script }]).map(({ script: each }) =>
      each instanceof LazyProgram || !isCommandList(each.program)
        ? ''
        : textOf(onlyCommandOf(each.program) ?? EMPTY_BYTES),
    );
    if (names.every((name) => name === 'mset')) return 'sets';
    return names.every((name) => name === 'mset' || name === 'del' || name === 'unlink') ? 'deletes' : undefined;
  } catch (error) {
    if (error instanceof MalformedBytes) return undefined; // Its execution reports the error.
    throw error;
  }
}

function batchOf(script: Script): readonly BatchedProgram[] | undefined {
  return script instanceof LazyBatch ? script.programs : decodeBatch(script.program);
}

function firstOfBatch(script: Script): Script {
  return batchOf(script)?.[0]?.script ?? script;
}

/** Returns undefined if there are too many keys to skip. */
function withoutStagedKeys(program: Uint8Array): Uint8Array | undefined {
  if (program[0] !== STAGED_TAG) return program;
  const reader = new ByteReader(program, 1);
  const keys = reader.varint();
  if (keys > ITEMS_PER_SLICE) return undefined;
  for (let i = 0; i < keys; i++) reader.skip(reader.varint());
  return reader.raw(reader.remaining);
}

/** Reads the start of what `encodeCommands` has written. */
function onlyCommandOf(program: Uint8Array): Uint8Array | undefined {
  const envelope = new ByteReader(program, 1);
  envelope.skip(envelope.varint());
  envelope.varint();
  const list = new ByteReader(envelope.lengthAndBytes());
  const isLone = list.varint() === 0 && list.varint() === 1 && list.varint() > 0;
  return isLone ? list.lengthAndBytes() : undefined;
}
