/**
 * The registry holds small named values that belong to the whole cluster, such as function libraries. It is replicated
 * with the member list. Every change is a compare-and-swap on its revision, so a node may
 * validate a change against its own copy.
 *
 *   registry, change := revision(varint) id count(varint) (name value)*          each string: length and bytes
 */
import type { ByteReader } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';

/** A name and its value, both in Latin-1. In a change, an empty value removes the entry. */
export type RegistryEntry = readonly [name: string, value: string];

export interface Registry {
  readonly revision: number;
  /** The random id of the last change, by which its proposer recognizes it. */
  readonly changeId: string;
  readonly entries: readonly RegistryEntry[];
}

/** A change has the revision that it expects, and only the entries that differ. */
export type RegistryChange = Registry;

export const EMPTY_REGISTRY: Registry = { revision: 0, changeId: '', entries: [] };

export function applyRegistryChange(registry: Registry, { revision, changeId, entries }: RegistryChange): Registry {
  if (revision !== registry.revision) return registry;
  const merged = [...new Map([...registry.entries, ...entries])];
  return { revision: revision + 1, changeId, entries: merged.filter(([, value]) => value !== '') };
}

export function registryBytes({ entries }: Registry): number {
  return entries.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
}

export function writeRegistry(writer: ByteWriter, { revision, changeId, entries }: Registry): ByteWriter {
  writer.varint(revision).lengthAndBytes(fromLatin1(changeId)).varint(entries.length);
  for (const text of entries.flat()) writer.lengthAndBytes(fromLatin1(text));
  return writer;
}

/** @throws MalformedBytes */
export function readRegistry(reader: ByteReader): Registry {
  const text = (): string => toLatin1(reader.lengthAndBytes());
  const revision = reader.varint();
  const changeId = text();
  const entries: RegistryEntry[] = [];
  for (let left = reader.varint(); left > 0; left--) entries.push([text(), text()]);
  return { revision, changeId, entries };
}
