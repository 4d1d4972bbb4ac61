/** Holds the keys that a program has declared, in the store's form. */
import { bytesEqual, toLatin1 } from '../../base/bytes.js';
import { LargeMap } from '../../base/large-map.js';
import { finished, forEachPaced, type Paced } from '../../base/paced.js';

/** Up to this many keys are searched linearly. */
const LINEAR_SEARCH_KEYS = 4;

export class DeclaredKeys {
  readonly all: readonly Uint8Array[];
  private names: LargeMap<true> | undefined;

  constructor(all: readonly Uint8Array[]) {
    this.all = all;
  }

  has(key: Uint8Array): boolean {
    const { all } = this;
    if (all.length <= LINEAR_SEARCH_KEYS) return all.some((declared) => bytesEqual(declared, key));
    return (this.names ?? finished(this.index())).has(toLatin1(key));
  }

  /** Builds the index in advance, which `has` would otherwise do without pausing. */
  *index(): Paced<LargeMap<true>> {
    if (this.names !== undefined) return this.names;
    const names = new LargeMap<true>();
    yield* forEachPaced(this.all, (key) => names.set(toLatin1(key), true));
    return (this.names = names);
  }
}
