/** Caches the most recently used scripts in compiled form. A batch names them by their SHA-1 digest. */
import { createHash } from 'node:crypto';
import { LIMITS } from '../../base/limits.js';
import { finished, type Paced } from '../../base/paced.js';
import type { Usage } from '../../base/retained-memory.js';
import { CommandError } from '../definition/command.js';
import type { Interpreter } from '../lua/interpreter.js';
import type { LuaFunction } from '../lua/values.js';
import { shebangFlags } from './shebang.js';

/** A longer source is not cached. */
export const MAX_COMPILED_BYTES = 512 * 1024;
/** The measured memory of an empty script, and of the closures for one token of dense code. */
const SCRIPT_BYTES = 1_024;
const TOKEN_BYTES = 300;

export interface Compiled {
  readonly run: LuaFunction;
  /** The script's flags, or undefined if it has no shebang. */
  readonly flags: readonly string[] | undefined;
}

export class CompiledScripts {
  private readonly interpreter: Interpreter;
  /** The compiled scripts by source text, least recently used first. */
  private readonly compiled = new Map<string, Compiled & { readonly bytes: number }>();
  /** The source texts by digest. */
  private readonly sources = new Map<string, string>();
  private bytes = 0;
  private newest: Compiled | undefined;

  constructor(interpreter: Interpreter) {
    this.interpreter = interpreter;
  }

  get usage(): Usage {
    return { bytes: this.bytes, limitBytes: LIMITS.maxCompiledScriptBytes };
  }

  sourceOf(digest: string): string | undefined {
    return this.sources.get(digest);
  }

  /**
   * Compiles the script unless it is cached.
   * @throws CompileError or CommandError if the script is invalid.
   */
  get(source: string): Compiled {
    const { compiled } = this;
    const known = compiled.get(source);
    if (known !== undefined && known !== this.newest) {
      compiled.delete(source);
      compiled.set(source, (this.newest = known));
    }
    return known ?? finished(this.load(source));
  }

  has(source: string): boolean {
    return this.compiled.has(source);
  }

  /** Works like `get`, for a source of any length. */
  *load(source: string): Paced<Compiled> {
    const { compiled } = this;
    const made = compiled.get(source) ?? {
      flags: shebangFlags(source),
      run: yield* this.interpreter.compilePaced(source),
      bytes: compiledBytes(source),
    };
    if (compiled.has(source)) return made;
    compiled.set(source, (this.newest = made));
    this.sources.set(digestOf(source), source);
    this.bytes += made.bytes;
    for (const [oldest, { bytes }] of compiled) {
      if (this.bytes <= LIMITS.maxCompiledScriptBytes || oldest === source) break;
      compiled.delete(oldest);
      this.sources.delete(digestOf(oldest));
      this.bytes -= bytes;
    }
    return made;
  }
}

/** The words of comments and strings count as tokens too, so the estimate errs upwards. */
function compiledBytes(source: string): number {
  let bytes = SCRIPT_BYTES + 2 * source.length;
  for (const token = /\w+|--|\S/g; token.test(source);) bytes += TOKEN_BYTES;
  return bytes;
}

export function digestOf(source: string): string {
  return createHash('sha1').update(source, 'latin1').digest('hex');
}

/** @throws CommandError */
export function checkSourceSize({ length }: string | Uint8Array): void {
  const maxBytes = LIMITS.maxScriptBytes;
  if (length > maxBytes) throw new CommandError(`ERR the script has ${length} bytes, at most ${maxBytes} are allowed`);
}
