/** Reads and writes the registry entries that contain internal errors (docs/internals/containment.md). */
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';
import type { Registry, RegistryEntry } from '../membership/registry.js';

export type RegistryEntries = Iterable<RegistryEntry>;

const PREFIX = 'bug:';

export type EntryKind = 'key' | 'job' | 'suspect' | 'store' | 'write';

export function entryName(kind: EntryKind, subject: string): string {
  return `${PREFIX}${kind}:${subject}`;
}

export function encodeValue(value: object): string {
  return toLatin1(new TextEncoder().encode(JSON.stringify(value)));
}

/** Returns the subjects and values of one kind. Only nodes write them, so the values are not validated. */
export function entriesOfKind<Value>(entries: RegistryEntries, kind: EntryKind): (readonly [string, Value])[] {
  const prefix = entryName(kind, '');
  return [...entries]
    .filter(([name]) => name.startsWith(prefix))
    .map(([name, text]) => [
      name.slice(prefix.length),
      JSON.parse(new TextDecoder().decode(fromLatin1(text))) as Value,
    ]);
}

/** These entries have bounds of their own, and must fit however large the function libraries are. */
export function withoutContainment(registry: Registry): Registry {
  return { ...registry, entries: registry.entries.filter(([name]) => !name.startsWith(PREFIX)) };
}
