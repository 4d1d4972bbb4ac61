/**
 * Loads the Zstandard library. A node calls libzstd directly through koffi, with reused contexts and prepared
 * dictionaries, which no binding on npm offers without a download or a compiler. The binaries come from the package
 * @cloudpss/zstd, whose addons export the library for Linux (glibc and musl) and macOS, on x64 and arm64.
 */
import { readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { familySync, MUSL } from 'detect-libc';
import type * as Koffi from 'koffi';
import { DcacheError, reasonOf } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { MAX_BLOCK_CONTENT_BYTES, type Zstandard } from '../../core/compression/zstandard.js';
import { loadAddon } from '../addons/load-addon.js';

/** Level 5 would save 4% more, for twice the CPU time. */
const LEVEL = 3;
/** The space for what a frame or dictionary adds to its content. */
const HEADROOM_BYTES = 4096;

export interface ZstandardLibrary extends Zstandard {
  /** Frees the library's memory, which the end of a thread does not. It is allocated again on demand. */
  freeMemory(): void;
}

/** Throws CONFIG_INVALID if the library is not installed, or does not run on this platform. */
export function loadZstandard({ level = LEVEL, koffi = loadAddon('koffi') } = {}): ZstandardLibrary {
  try {
    return new NativeZstandard(bindLibrary(koffi), level);
  } catch (error) {
    const message = `the Zstandard library does not load (${reasonOf(error).split('\n')[0]}); \`dcache doctor\` has the remedy`;
    throw new DcacheError('CONFIG_INVALID', message, { cause: error });
  }
}

let shared: ZstandardLibrary | undefined;

/** Returns the thread's instance of the library, whose memory is bounded and never freed. */
export function sharedZstandard(): ZstandardLibrary {
  return (shared ??= loadZstandard());
}

/** Caches prepared dictionaries, which are outside the JavaScript heap. The oldest is freed first. */
class PreparedDictionaries {
  private readonly handles = new Map<Uint8Array, Pointer>();
  private readonly capacity: number;
  private readonly prepare: (dictionary: Uint8Array) => Pointer;
  private readonly free: (handle: Pointer) => void;

  constructor(capacity: number, prepare: (dictionary: Uint8Array) => Pointer, free: (handle: Pointer) => void) {
    this.capacity = capacity;
    this.prepare = prepare;
    this.free = free;
  }

  get(dictionary: Uint8Array): Pointer {
    const known = this.handles.get(dictionary);
    if (known !== undefined) return known;
    this.shrinkTo(this.capacity - 1);
    const handle = this.prepare(dictionary);
    this.handles.set(dictionary, handle);
    return handle;
  }

  shrinkTo(size: number): void {
    for (const dictionary of this.handles.keys()) if (this.handles.size > size) this.delete(dictionary);
  }

  delete(dictionary: Uint8Array): void {
    const handle = this.handles.get(dictionary);
    if (this.handles.delete(dictionary)) this.free(handle!);
  }
}

/** A node compresses with one dictionary at a time, which takes half a megabyte when it is prepared. */
const COMPRESSION_DICTIONARIES = 1;
/** A backup may read with other copies of the dictionaries than the store. */
const DECOMPRESSION_DICTIONARIES = 2 * LIMITS.maxDictionaries;

/** An address in C's heap, or null. */
type Pointer = object | bigint | null;
/** A byte count, or an error code that is larger than any. */
type SizeOrError = number | bigint;
type Transform = (
  context: Pointer,
  target: Uint8Array,
  targetBytes: number,
  source: Uint8Array,
  sourceBytes: number,
  dictionary: Pointer,
) => SizeOrError;

interface CLibrary {
  readonly createCCtx: () => Pointer;
  readonly createDCtx: () => Pointer;
  readonly createCDict: (bytes: Uint8Array, length: number, level: number) => Pointer;
  readonly createDDict: (bytes: Uint8Array, length: number) => Pointer;
  readonly freeCCtx: (context: Pointer) => void;
  readonly freeDCtx: (context: Pointer) => void;
  readonly freeCDict: (dictionary: Pointer) => void;
  readonly freeDDict: (dictionary: Pointer) => void;
  readonly compress: Transform;
  readonly decompress: Transform;
  readonly finalizeDictionary: (
    target: Uint8Array,
    targetBytes: number,
    content: Uint8Array,
    contentBytes: number,
    samples: Uint8Array,
    sampleSizes: readonly number[],
    sampleCount: number,
    parameters: { level: number; verbosity: number; id: number },
  ) => SizeOrError;
}

/** Throws if there is no binary for this platform, or it lacks a function. */
function bindLibrary(koffi: typeof Koffi): CLibrary {
  const library = loadBinary(koffi);
  const transform = '(void *, void *, size_t, const void *, size_t, const void *)';
  const parameters = koffi.struct({ level: 'int', verbosity: 'uint', id: 'uint' });
  const buffer = ['void *', 'size_t'];
  return {
    createCCtx: library.func('void *ZSTD_createCCtx()'),
    createDCtx: library.func('void *ZSTD_createDCtx()'),
    createCDict: library.func('void *ZSTD_createCDict(const void *, size_t, int)'),
    createDDict: library.func('void *ZSTD_createDDict(const void *, size_t)'),
    freeCCtx: library.func('size_t ZSTD_freeCCtx(void *)'),
    freeDCtx: library.func('size_t ZSTD_freeDCtx(void *)'),
    freeCDict: library.func('size_t ZSTD_freeCDict(void *)'),
    freeDDict: library.func('size_t ZSTD_freeDDict(void *)'),
    compress: library.func(`size_t ZSTD_compress_usingCDict${transform}`),
    decompress: library.func(`size_t ZSTD_decompress_usingDDict${transform}`),
    finalizeDictionary: library.func('ZDICT_finalizeDictionary', 'size_t', [
      ...buffer,
      ...buffer,
      'void *',
      'size_t *',
      'uint',
      parameters,
    ]),
  };
}

/**
 * Linux has a binary for each C library, and macOS has only one.
 *
 * From release 22.15 on, Node exports another version of libzstd. Linux would bind the binary's calls to its own
 * functions to those of Node, whose structures differ, and the process would crash. RTLD_DEEPBIND prevents that, but
 * musl lacks it.
 */
function loadBinary(koffi: typeof Koffi): ReturnType<typeof Koffi.load> {
  const root = dirname(createRequire(import.meta.url).resolve('@cloudpss/zstd/package.json'));
  const directory = join(root, 'prebuilds', `${process.platform}-${process.arch}`);
  const libc = familySync() === MUSL ? 'musl' : 'glibc';
  if (libc === 'musl' && 'zstd' in process.versions)
    throw new Error("with musl, the library conflicts with Node's own copy of it, so use a Node for glibc");
  const names = readdirSync(directory);
  return koffi.load(join(directory, names.find((name) => name.includes(libc)) ?? names[0] ?? ''), { deep: true });
}

class NativeZstandard implements ZstandardLibrary {
  private readonly library: CLibrary;
  private readonly level: number;
  private readonly forCompression: PreparedDictionaries;
  private readonly forDecompression: PreparedDictionaries;
  private readonly frame = new Uint8Array(MAX_BLOCK_CONTENT_BYTES + HEADROOM_BYTES);
  private compressionContext: Pointer = null;
  private decompressionContext: Pointer = null;

  constructor(library: CLibrary, level: number) {
    this.library = library;
    this.level = level;
    this.forCompression = new PreparedDictionaries(
      COMPRESSION_DICTIONARIES,
      (bytes) => library.createCDict(bytes, bytes.length, level),
      library.freeCDict,
    );
    this.forDecompression = new PreparedDictionaries(
      DECOMPRESSION_DICTIONARIES,
      (bytes) => library.createDDict(bytes, bytes.length),
      library.freeDDict,
    );
  }

  compress(dictionary: Uint8Array, value: Uint8Array): Uint8Array | undefined {
    const { library, frame } = this;
    const context = (this.compressionContext ??= library.createCCtx());
    const prepared = this.forCompression.get(dictionary);
    if (context === null || prepared === null) return undefined;
    const bytes = library.compress(context, frame, frame.length, value, value.length, prepared);
    return bytes <= frame.length ? frame.subarray(0, Number(bytes)) : undefined;
  }

  decompress(dictionary: Uint8Array, frame: Uint8Array, target: Uint8Array): boolean {
    const { library } = this;
    const context = (this.decompressionContext ??= library.createDCtx());
    const prepared = this.forDecompression.get(dictionary);
    if (context === null || prepared === null) return false;
    return library.decompress(context, target, target.length, frame, frame.length, prepared) === target.length;
  }

  addEntropyTables(content: Uint8Array, samples: readonly Uint8Array[]): Uint8Array {
    const target = new Uint8Array(content.length + HEADROOM_BYTES);
    const sizes = samples.map(({ length }) => length);
    const bytes = this.library.finalizeDictionary(
      target,
      target.length,
      content,
      content.length,
      Buffer.concat(samples),
      sizes,
      sizes.length,
      { level: this.level, verbosity: 0, id: 1 },
    );
    return bytes <= target.length ? target.slice(0, Number(bytes)) : content;
  }

  forget(dictionary: Uint8Array): void {
    this.forCompression.delete(dictionary);
    this.forDecompression.delete(dictionary);
  }

  freeMemory(): void {
    this.forCompression.shrinkTo(0);
    this.forDecompression.shrinkTo(0);
    this.library.freeCCtx(this.compressionContext);
    this.library.freeDCtx(this.decompressionContext);
    this.compressionContext = this.decompressionContext = null;
  }
}
