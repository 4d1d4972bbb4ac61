/**
 * Predicts the keys that a script derives from its declared ones by a suffix, such as `job:7:lock` from `job:7`. They
 * are locked with the declared keys, which saves a round trip and a run. A wrong prediction only locks a key needlessly.
 */
import { concatBytes, fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { isStorableKey } from '../../../protocol/request-checks.js';
import type { ScriptedTransaction } from '../../../protocol/programs.js';

type Request = Pick<ScriptedTransaction, 'key' | 'requests'>;

interface Derivation {
  /** The position of the declared key. */
  readonly index: number;
  readonly suffix: Uint8Array;
}

const MAX_SHAPES = 256;
const MAX_SHAPE_KEY_BYTES = 256;
const MAX_DERIVATIONS = 16;
const MAX_SUFFIX_BYTES = 32;
/** A suffix begins with a separator, so that `job:71` does not count as derived from `job:7`. */
const WORD_CHARACTER = /[a-z\d]/i;

export class DerivedKeys {
  /** What the last transaction of each shape needed, least recently learned first. */
  private readonly byShape = new Map<string, readonly Derivation[]>();

  predict(request: Request): readonly Uint8Array[] {
    const derivations = this.byShape.size === 0 ? undefined : this.byShape.get(shapeOf(request));
    return (derivations ?? [])
      .map(({ index, suffix }) => concatBytes([request.requests[index]?.key ?? request.key, suffix]))
      .filter(isStorableKey);
  }

  /** @param used The keys that the requests have used together. */
  learn(requests: readonly Request[], used: readonly Uint8Array[]): void {
    const found = new Map<string, Map<string, Derivation>>();
    const declared = new Map<string, { readonly index: number; readonly derivations: Map<string, Derivation> }>();
    for (const request of requests) {
      if (request.key.length > MAX_SHAPE_KEY_BYTES) continue;
      const shape = shapeOf(request);
      const derivations = found.get(shape) ?? new Map<string, Derivation>();
      found.set(shape, derivations);
      for (const [index, { key }] of request.requests.entries()) declared.set(toLatin1(key), { index, derivations });
    }
    for (const name of used.map(toLatin1)) {
      if (declared.has(name)) continue;
      for (let at = name.length - 1; at > 0 && name.length - at <= MAX_SUFFIX_BYTES; at--) {
        const base = WORD_CHARACTER.test(name.charAt(at)) ? undefined : declared.get(name.slice(0, at));
        if (base === undefined) continue;
        const [{ index, derivations }, suffix] = [base, name.slice(at)];
        if (derivations.size < MAX_DERIVATIONS)
          derivations.set(`${index} ${suffix}`, { index, suffix: fromLatin1(suffix) });
        break;
      }
    }
    for (const [shape, derivations] of found) this.remember(shape, [...derivations.values()]);
  }

  private remember(shape: string, derivations: readonly Derivation[]): void {
    this.byShape.delete(shape);
    if (derivations.length > 0) this.byShape.set(shape, derivations);
    for (const [oldest] of this.byShape) {
      if (this.byShape.size <= MAX_SHAPES) break;
      this.byShape.delete(oldest);
    }
  }
}

/** The calls of one script on one job queue agree in their first key and their number of keys. */
function shapeOf({ key, requests }: Request): string {
  return `${requests.length} ${toLatin1(key)}`;
}
