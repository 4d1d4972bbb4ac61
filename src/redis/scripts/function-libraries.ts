/**
 * Parses the function libraries in the cluster's registry, and changes them. FCALL sends a library as a script, with
 * `LIBRARY_SHEBANG` as its first line and the function's name as its first argument.
 */
import { fromLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { finished, type Paced } from '../../base/paced.js';
import { inSlices } from '../../base/scheduling/slices.js';
import type { RegistryEntry } from '../../core/cluster/membership/registry.js';
import type { NodeRegistry } from '../../service/node-registry.js';
import { CommandError } from '../definition/command.js';
import { Interpreter } from '../lua/interpreter.js';
import { ScriptAborted } from '../lua/machine.js';
import { CompileError } from '../lua/syntax.js';
import { LuaError } from '../lua/values.js';
import {
  type Libraries,
  type Library,
  LIBRARY_PREFIX,
  librarySourcesOf,
  type LibraryFunction,
  type LoadPolicy,
} from '../program/library.js';
import { INVALID_NAME, NAME, registerFunctions } from './registration.js';
import { LIBRARY_SHEBANG } from './shebang.js';

/** The top level also runs at every call, within the budget of that call. */
const LOAD_LIMITS = { steps: LIMITS.maxScriptSteps / 2, bytes: LIMITS.maxScriptMemoryBytes / 2 };
/** Every node loads all libraries, so their total cost is limited too. */
const MAX_TOTAL_STEPS = 4 * LIMITS.maxScriptSteps;
const INTERPRETER_STEPS = 4_000;
/** Deleted libraries would otherwise be remembered for ever. */
const MAX_REPEATABLE = 10_000;

export class FunctionLibraries implements Libraries {
  private readonly registry: NodeRegistry;
  private parsedFrom: NodeRegistry['entries'] | undefined;
  private libraries: readonly Library[] = [];
  private functions: ReadonlyMap<string, LibraryFunction> = new Map();
  private pending: Promise<void> | undefined;
  /**
   * The changes that have not been asked of this port yet: the code by library name, which is empty for a deletion. A
   * cluster client sends a change to every primary, and the first one applies it everywhere, so each of the others
   * accepts it once more.
   */
  private readonly repeatable = new Map<string, string>();

  /** @param acceptsRepeats Whether the port is that of cluster clients. */
  constructor(registry: NodeRegistry, acceptsRepeats: boolean) {
    this.registry = registry;
    if (!acceptsRepeats) return;
    let before = registry.entries;
    registry.subscribe(() => {
      this.noteChanges(before, registry.entries);
      before = registry.entries;
    });
  }

  get all(): readonly Library[] {
    if (this.isOutdated) finished(this.refresh());
    return this.libraries;
  }

  find(name: string): LibraryFunction | undefined {
    if (this.isOutdated) finished(this.refresh());
    return this.functions.get(name.toLowerCase());
  }

  parsing(): Promise<void> | undefined {
    if (!this.isOutdated) return undefined;
    return (this.pending ??= inSlices(this.refresh()).finally(() => (this.pending = undefined)));
  }

  untilCurrent(): Promise<void> | undefined {
    return this.registry.lease.untilCurrent()?.then(() => this.parsing()) ?? this.parsing();
  }

  async load(codes: readonly string[], policy: LoadPolicy): Promise<readonly string[]> {
    const added = await inSlices(parseAll(codes));
    const names = added.map(({ name }) => name);
    await this.registry.updateLeased(() => {
      const others = this.all.filter(({ name }) => !names.includes(name));
      const isRepeat = added.every(({ name, code }) => this.repeatable.get(name) === code);
      const result = [...(policy === 'flush' ? [] : policy === 'replace' || isRepeat ? others : this.all), ...added];
      indexFunctions(result);
      checkTotalSteps(result);
      const removed = policy === 'flush' ? others.map(({ name }) => ({ name, code: '' })) : [];
      return [...removed, ...added].map(({ name, code }): RegistryEntry => [LIBRARY_PREFIX + name, code]);
    });
    if (policy === 'flush') this.onFlushed();
    for (const { name, code } of added) this.onAccepted(name, code);
    return names;
  }

  async delete(name: string): Promise<void> {
    await this.registry.updateLeased(() => {
      if (!this.registry.entries.has(LIBRARY_PREFIX + name) && !this.repeatable.has(name))
        throw new CommandError('ERR Library not found');
      return [[LIBRARY_PREFIX + name, '']];
    });
    this.onAccepted(name, '');
  }

  onFlushed(): void {
    this.repeatable.clear();
  }

  private onAccepted(name: string, code: string): void {
    if (this.repeatable.get(name) === code) this.repeatable.delete(name);
  }

  private noteChanges(before: NodeRegistry['entries'], after: NodeRegistry['entries']): void {
    for (const entry of new Set([...before.keys(), ...after.keys()])) {
      if (!entry.startsWith(LIBRARY_PREFIX) || before.get(entry) === after.get(entry)) continue;
      const name = entry.slice(LIBRARY_PREFIX.length);
      this.repeatable.delete(name);
      this.repeatable.set(name, after.get(entry) ?? '');
    }
    for (const oldest of this.repeatable.keys()) {
      if (this.repeatable.size <= MAX_REPEATABLE) break;
      this.repeatable.delete(oldest);
    }
  }

  private get isOutdated(): boolean {
    return this.registry.entries !== this.parsedFrom;
  }

  private *refresh(): Paced<void> {
    const known = new Map(this.libraries.map((library) => [library.code, library]));
    while (this.isOutdated) {
      const { entries } = this.registry;
      const codes = librarySourcesOf(entries);
      for (const code of codes.filter((each) => !known.has(each))) {
        known.set(code, yield* parseLibrary(code));
        yield;
      }
      // The registry may have changed during a pause.
      if (entries !== this.registry.entries) continue;
      this.libraries = codes.flatMap((code) => known.get(code) ?? []);
      this.functions = indexFunctions(this.libraries);
      this.parsedFrom = entries;
    }
  }
}

function* parseAll(codes: readonly string[]): Paced<readonly Library[]> {
  const maxBytes = LIMITS.maxRegistryBytes;
  const libraries: Library[] = [];
  for (const code of codes) {
    if (code.length > maxBytes)
      throw new CommandError(`ERR the library has ${code.length} bytes, at most ${maxBytes} are allowed`);
    if (libraries.length > 0) yield;
    libraries.push(yield* parseLibrary(code));
    checkTotalSteps(libraries);
  }
  return libraries;
}

function checkTotalSteps(libraries: readonly Library[]): void {
  if (libraries.reduce((sum, { loadSteps }) => sum + loadSteps, 0) > MAX_TOTAL_STEPS)
    throw new CommandError(
      'ERR the libraries together take too long to load; delete some, or shorten their top-level code',
    );
}

/** @throws CommandError if two libraries or functions have the same name. */
function indexFunctions(libraries: readonly Library[]): ReadonlyMap<string, LibraryFunction> {
  const names = new Set<string>();
  const functions = new Map<string, LibraryFunction>();
  for (const library of libraries) {
    if (names.has(library.name)) throw new CommandError(`ERR Library '${library.name}' already exists`);
    names.add(library.name);
    for (const each of library.functions) {
      if (functions.has(each.name.toLowerCase())) throw new CommandError(`ERR Function ${each.name} already exists`);
      functions.set(each.name.toLowerCase(), each);
    }
  }
  return functions;
}

/** @throws CommandError */
export function* parseLibrary(code: string): Paced<Library> {
  const name = parseLibraryName(code);
  const source = LIBRARY_SHEBANG + code.slice(code.indexOf('\n') + 1);
  const text = Buffer.from(fromLatin1(source).buffer);
  const interpreter = new Interpreter();
  try {
    const registered = [
      ...registerFunctions(interpreter, yield* interpreter.compilePaced(source), LOAD_LIMITS).values(),
    ];
    if (registered.length === 0) throw new CommandError('ERR No functions registered');
    const loadSteps = INTERPRETER_STEPS + LOAD_LIMITS.steps - interpreter.machine.stepsLeft;
    return {
      name,
      code,
      loadSteps,
      functions: registered.map(({ callback: _compiled, ...metadata }) => ({ ...metadata, text })),
    };
  } catch (error) {
    if (error instanceof CompileError) throw new CommandError(`ERR Error compiling function: ${error.message}`);
    if (error instanceof ScriptAborted || error instanceof RangeError)
      throw new CommandError('ERR FUNCTION LOAD timeout: the library takes too much time or memory');
    if (error instanceof LuaError) throw new CommandError(`ERR Error registering functions: ${error.message}`);
    throw error;
  }
}

function parseLibraryName(code: string): string {
  if (!code.startsWith('#!')) throw new CommandError('ERR Missing library metadata');
  if (!code.includes('\n')) throw new CommandError('ERR Invalid library metadata');
  const [engine = '', ...options] = code.slice(2, code.indexOf('\n')).trimEnd().split(/\s+/);
  const unknown = options.find((option) => !/^name=/i.test(option));
  if (unknown !== undefined) throw new CommandError(`ERR Invalid metadata value given: ${unknown}`);
  if (options.length > 1) throw new CommandError('ERR Invalid metadata value, name argument was given multiple times');
  const name = options[0]?.slice('name='.length).replace(/^(["'])(.*)\1$/, '$2');
  if (name === undefined) throw new CommandError('ERR Library name was not given');
  if (!NAME.test(name)) throw new CommandError(`ERR ${INVALID_NAME}`);
  if (engine.toLowerCase() !== 'lua') throw new CommandError(`ERR Engine '${engine}' not found`);
  return name;
}
