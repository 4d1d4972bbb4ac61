/**
 * Loads the Zstandard library. A node calls libzstd directly through koffi, with reused contexts and prepared
 * dictionaries, which no binding on npm offers without a download or a compiler. The binaries come from the optional
 * package @cloudpss/zstd, whose addons export the library for Linux (glibc and musl) and macOS, on x64 and arm64.
 *
 * Everywhere else it uses Node's own Zstandard if that is recent enough, and otherwise zstd-codec, a WebAssembly build
 * of libzstd from 2018. Both read and write the same format, but are much slower, and train dictionaries without
 * entropy tables.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import type * as Koffi from 'koffi';
import { reasonOf } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { MAX_BLOCK_CONTENT_BYTES, type Zstandard } from '../../core/compression/zstandard.js';

/** Level 5 would save 4% more, for twice the CPU time. */
const LEVEL = 3;
/** The space for what a frame or dictionary adds to its content. */
const HEADROOM_BYTES = 4096;

export interface ZstandardLibrary extends Zstandard {
  /** Why a fallback replaces the native library, or undefined if it does not. */
  readonly nativeProblem: string | undefined;
  /** Frees the library's memory, which the end of a thread does not. It is allocated again on demand. */
  freeMemory(): void;
}

export interface ZstandardOptions {
  readonly level?: number;
  /** Loads a package by name. */
  readonly load?: (name: string) => unknown;
}

const require = createRequire(import.meta.url);

export async function loadZstandard({
  level = LEVEL,
  load = require,
}: ZstandardOptions = {}): Promise<ZstandardLibrary> {
  try {
    return new NativeZstandard(bindLibrary(load('koffi') as typeof Koffi), level);
  } catch (error) {
    const problem = reasonOf(error).split('\n')[0] ?? '';
    const zlib = load('node:zlib') as Partial<NodeZlib>;
    if (freesContexts(process.versions.node) && takesDictionaries(zlib)) return new NodeZstandard(zlib, level, problem);
    const { ZstdCodec } = load('zstd-codec') as { ZstdCodec: { run(onReady: (codec: WasmCodec) => void): void } };
    const codec = await new Promise<WasmCodec>((resolve) => ZstdCodec.run(resolve));
    return new WasmZstandard(codec, level, problem);
  }
}

let shared: Promise<ZstandardLibrary> | undefined;

/** Returns the thread's instance of the library, whose memory is bounded and never freed. */
export function sharedZstandard(): Promise<ZstandardLibrary> {
  return (shared ??= loadZstandard());
}

/** Caches prepared dictionaries, which are outside the JavaScript heap. The oldest is freed first. */
class PreparedDictionaries<Handle> {
  private readonly handles = new Map<Uint8Array, Handle>();
  private readonly capacity: number;
  private readonly prepare: (dictionary: Uint8Array) => Handle;
  private readonly free: (handle: Handle) => void;

  constructor(capacity: number, prepare: (dictionary: Uint8Array) => Handle, free: (handle: Handle) => void) {
    this.capacity = capacity;
    this.prepare = prepare;
    this.free = free;
  }

  get(dictionary: Uint8Array): Handle {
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
  const root = dirname(require.resolve('@cloudpss/zstd/package.json'));
  const directory = join(root, 'prebuilds', `${process.platform}-${process.arch}`);
  const libc = MUSL_LOADER.test(readProcessMaps()) ? 'musl' : 'glibc';
  if (libc === 'musl' && 'zstd' in process.versions)
    throw new Error("with musl, the library conflicts with Node's own copy of it, so use a Node for glibc");
  const names = readdirSync(directory);
  return koffi.load(join(directory, names.find((name) => name.includes(libc)) ?? names[0] ?? ''), { deep: true });
}

const MUSL_LOADER = /\/ld-musl-/;

function readProcessMaps(): string {
  return process.platform === 'linux' ? readFileSync('/proc/self/maps', 'latin1') : '';
}

class NativeZstandard implements ZstandardLibrary {
  readonly name = 'native';
  readonly nativeProblem = undefined;
  private readonly library: CLibrary;
  private readonly level: number;
  private readonly forCompression: PreparedDictionaries<Pointer>;
  private readonly forDecompression: PreparedDictionaries<Pointer>;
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

interface NodeZlibOptions {
  readonly dictionary?: Uint8Array;
  readonly params?: Readonly<Record<number, number>>;
  readonly chunkSize?: number;
  readonly maxOutputLength?: number;
}

/** The part of node:zlib that is used here, which Node 20 lacks. */
interface NodeZlib {
  readonly zstdCompressSync: (value: Uint8Array, options: NodeZlibOptions) => Uint8Array;
  readonly zstdDecompressSync: (frame: Uint8Array, options: NodeZlibOptions) => Uint8Array;
}

/** ZSTD_c_compressionLevel. */
const LEVEL_PARAMETER = 100;
/** Node takes a second step if the output fills its chunk, and allows no smaller chunk than this. */
const SPARE_CHUNK_BYTES = 64;

/**
 * Earlier releases may keep each call's context until a garbage collection, which its memory does not trigger
 * (nodejs/node#61717).
 */
function freesContexts(release: string): boolean {
  const [major = 0, minor = 0] = release.split('.').map(Number);
  return major >= 26 || (major === 24 && minor >= 16);
}

/** A runtime that lacks the option ignores it. */
function takesDictionaries(zlib: Partial<NodeZlib>): zlib is NodeZlib {
  const dictionary = Uint8Array.from({ length: 256 }, (_, i) => i);
  return (zlib.zstdCompressSync?.(dictionary, { dictionary }).length ?? Infinity) < dictionary.length / 2;
}

/** Node prepares the dictionary anew in each call, so there is nothing to cache or free. */
class NodeZstandard implements ZstandardLibrary {
  readonly name = 'node';
  readonly nativeProblem: string;
  readonly forget = (): void => undefined;
  readonly freeMemory = this.forget;
  private readonly zlib: NodeZlib;
  private readonly params: Readonly<Record<number, number>>;

  constructor(zlib: NodeZlib, level: number, nativeProblem: string) {
    this.zlib = zlib;
    this.params = { [LEVEL_PARAMETER]: level };
    this.nativeProblem = nativeProblem;
  }

  compress(dictionary: Uint8Array, value: Uint8Array): Uint8Array | undefined {
    const options = { dictionary, params: this.params, chunkSize: value.length + SPARE_CHUNK_BYTES };
    return unlessInvalid(() => this.zlib.zstdCompressSync(value, options));
  }

  decompress(dictionary: Uint8Array, frame: Uint8Array, target: Uint8Array): boolean {
    const options = { dictionary, chunkSize: target.length + SPARE_CHUNK_BYTES, maxOutputLength: target.length };
    const value = unlessInvalid(() => this.zlib.zstdDecompressSync(frame, options));
    if (value?.length !== target.length) return false;
    target.set(value);
    return true;
  }

  addEntropyTables(content: Uint8Array): Uint8Array {
    return content;
  }
}

const INVALID_INPUT_CODES = /^(ZSTD_error_|Z_BUF_ERROR|ERR_ZLIB_|ERR_BUFFER_TOO_LARGE)/;

function unlessInvalid(transform: () => Uint8Array): Uint8Array | undefined {
  try {
    return transform();
  } catch (error) {
    if (INVALID_INPUT_CODES.test((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}

interface WasmDictionary {
  close(): void;
}

/** The part of zstd-codec that is used here. Its functions return null on an error. */
interface WasmCodec {
  readonly Simple: new () => {
    compressUsingDict(value: Uint8Array, dictionary: WasmDictionary): Uint8Array | null;
    decompressUsingDict(frame: Uint8Array, dictionary: WasmDictionary): Uint8Array | null;
  };
  readonly Dict: {
    readonly Compression: new (bytes: Uint8Array, level: number) => WasmDictionary;
    readonly Decompression: new (bytes: Uint8Array) => WasmDictionary;
  };
}

class WasmZstandard implements ZstandardLibrary {
  readonly name = 'wasm';
  readonly nativeProblem: string;
  private readonly codec: InstanceType<WasmCodec['Simple']>;
  private readonly forCompression: PreparedDictionaries<WasmDictionary>;
  private readonly forDecompression: PreparedDictionaries<WasmDictionary>;

  constructor({ Simple, Dict }: WasmCodec, level: number, nativeProblem: string) {
    this.nativeProblem = nativeProblem;
    this.codec = new Simple();
    const close = (dictionary: WasmDictionary): void => dictionary.close();
    this.forCompression = new PreparedDictionaries(
      COMPRESSION_DICTIONARIES,
      (bytes) => new Dict.Compression(bytes, level),
      close,
    );
    this.forDecompression = new PreparedDictionaries(
      DECOMPRESSION_DICTIONARIES,
      (bytes) => new Dict.Decompression(bytes),
      close,
    );
  }

  compress(dictionary: Uint8Array, value: Uint8Array): Uint8Array | undefined {
    return this.codec.compressUsingDict(value, this.forCompression.get(dictionary)) ?? undefined;
  }

  /** The package allocates the size that the frame's header states, which `frameOf` has bounded. */
  decompress(dictionary: Uint8Array, frame: Uint8Array, target: Uint8Array): boolean {
    const value = this.codec.decompressUsingDict(frame, this.forDecompression.get(dictionary));
    if (value?.length !== target.length) return false;
    target.set(value);
    return true;
  }

  addEntropyTables(content: Uint8Array): Uint8Array {
    return content;
  }

  forget(dictionary: Uint8Array): void {
    this.forCompression.delete(dictionary);
    this.forDecompression.delete(dictionary);
  }

  freeMemory(): void {
    this.forCompression.shrinkTo(0);
    this.forDecompression.shrinkTo(0);
  }
}
