/** Encodes the effects of a program for messages, intents and the pieces of staged batches. */
import { readList, type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { type Completion, readCompletions, writeCompletions } from '../../../protocol/completions.js';
import { keyCommandOf } from '../operations/key-commands.js';
import { decodePart } from '../operations/transaction.js';
import type { EventClass, KeyEvent, KeyRequest } from '../../../protocol/requests.js';

/** What a transaction changes in one store. */
export interface Effects {
  readonly writes: readonly KeyRequest[];
  readonly events: readonly KeyEvent[];
  readonly mayUseReserve: boolean;
  /** The records of the programs whose first key is in this store. */
  readonly completions?: readonly Completion[] | undefined;
}

export const NO_EFFECTS: Effects = { writes: [], events: [], mayUseReserve: false };

const MAY_USE_RESERVE = 1;
const HAS_COMPLETIONS = 2;

const EVENT_CLASSES: readonly EventClass[] = ['g', '$', 'l', 's', 'h', 'z', 't', 'x', 'e', 'n', 'd'];

export function writeEffects(writer: ByteWriter, { writes, events, mayUseReserve, completions }: Effects): void {
  writer.uint8((mayUseReserve ? MAY_USE_RESERVE : 0) + (completions === undefined ? 0 : HAS_COMPLETIONS));
  if (completions !== undefined) writeCompletions(writer, completions);
  writer.varint(writes.length);
  for (const write of writes) keyCommandOf(write).encode(writer, write);
  writer.varint(events.length);
  for (const { of, name, key } of events)
    writer.uint8(EVENT_CLASSES.indexOf(of)).lengthAndBytes(fromLatin1(name)).lengthAndBytes(key);
}

export function readEffects(reader: ByteReader): Effects {
  const flags = reader.uint8();
  return {
    mayUseReserve: (flags & MAY_USE_RESERVE) !== 0,
    completions: (flags & HAS_COMPLETIONS) === 0 ? undefined : readCompletions(reader),
    writes: readList(reader, () => decodePart(reader)),
    events: readList(reader, () => ({
      of: readOneOf(reader, EVENT_CLASSES),
      name: toLatin1(reader.lengthAndBytes()),
      key: reader.lengthAndBytes(),
    })),
  };
}

export function readOneOf<Item>(reader: ByteReader, items: readonly Item[]): Item {
  const item = items[reader.uint8()];
  if (item === undefined) throw new MalformedBytes('a transaction has an unknown code');
  return item;
}
