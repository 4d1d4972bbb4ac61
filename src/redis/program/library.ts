/** Describes the function libraries of a cluster. */

export interface LibraryFunction {
  readonly name: string;
  readonly description: string | undefined;
  readonly flags: readonly string[];
  /** The library as a script. */
  readonly text: Buffer;
}

export interface Library {
  readonly name: string;
  /** The source as it was loaded, in Latin-1. */
  readonly code: string;
  /** The interpreter steps that loading it takes. */
  readonly loadSteps: number;
  readonly functions: readonly LibraryFunction[];
}

/** What happens to the existing libraries: a common name is an error, is replaced, or all of them are deleted. */
export type LoadPolicy = 'append' | 'replace' | 'flush';

export interface Libraries {
  readonly all: readonly Library[];
  /** Parses new libraries in time slices, which `all` and `find` would do in one. Returns undefined if there are none. */
  parsing(): Promise<void> | undefined;
  /** Works like `parsing`, and first waits until the node has every change that has been answered (I181). */
  untilCurrent(): Promise<void> | undefined;
  /** Finds a function by its name, in any case. */
  find(name: string): LibraryFunction | undefined;
  /** Adds all libraries, or none. Resolves with their names. */
  load(codes: readonly string[], policy: LoadPolicy): Promise<readonly string[]>;
  delete(name: string): Promise<void>;
  /** Call it for a flush that finds no libraries, which another node may have flushed for the same client. */
  onFlushed(): void;
}

/** The prefix of a library's name in the cluster's registry. */
export const LIBRARY_PREFIX = 'function:';

export function librarySourcesOf(entries: Iterable<readonly [name: string, value: string]>): readonly string[] {
  return [...entries].flatMap(([name, code]) => (name.startsWith(LIBRARY_PREFIX) ? code : []));
}
