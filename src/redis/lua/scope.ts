/**
 * Resolves the variable names of a function. Locals captured by inner functions live in their own cells, which each
 * execution of the declaration creates anew.
 */
import type { Value } from './values.js';

export interface Cell {
  value: Value;
}

const NOT_RECORDING: unknown[] = [];

/** The state of one function call. */
export class Frame {
  readonly locals: Value[] = [];
  readonly cells: Cell[] = [];
  /** Whether the caller can be suspended and resumed (pause.ts). */
  mayPause = false;
  /** The finished subexpressions of the running statement (replay.ts). */
  recorded = NOT_RECORDING;
  /** The cells captured from enclosing functions (upvalues). */
  readonly upvalues: readonly Cell[];
  /** The values of `...`. */
  readonly rest: readonly Value[];

  constructor(upvalues: readonly Cell[], rest: readonly Value[]) {
    this.upvalues = upvalues;
    this.rest = rest;
  }
}

export interface VariableLocation {
  readonly in: 'locals' | 'cells' | 'upvalues';
  readonly at: number;
}

/**
 * Records, by declaration number, which locals inner functions capture. This is known only after a first pass over the
 * whole source.
 */
export class Captures {
  readonly variables = new Set<number>();
  declared = 0;
}

interface Local {
  readonly number: number;
  readonly location: VariableLocation;
}

/** Lua's own limit. */
const MAX_LOCALS = 200;

export class Scope {
  /** The enclosing scope, or undefined for the main chunk. */
  private readonly parent: Scope | undefined;
  /** The nesting depth of the function's source. */
  depth = 0;
  /** The locations of the cells that the function captures when it is created. */
  readonly sources: VariableLocation[] = [];
  private readonly captures: Captures;
  private readonly blocks: Map<string, Local>[] = [new Map<string, Local>()];
  private readonly upvalueLocations = new Map<number, VariableLocation>();
  private locals = 0;
  private cells = 0;

  constructor(captures: Captures, parent: Scope | undefined) {
    this.captures = captures;
    this.parent = parent;
  }

  open(): void {
    this.blocks.push(new Map());
  }

  close(): void {
    this.blocks.pop();
  }

  declare(name: string): VariableLocation {
    const number = this.captures.declared++;
    const location: VariableLocation = this.captures.variables.has(number)
      ? { in: 'cells', at: this.cells++ }
      : { in: 'locals', at: this.locals++ };
    this.blocks.at(-1)?.set(name, { number, location });
    return location;
  }

  get hasTooManyLocals(): boolean {
    return this.blocks.reduce((sum, block) => sum + block.size, 0) > MAX_LOCALS;
  }

  /** Returns a variable's location, or undefined for a global. */
  find(name: string): VariableLocation | undefined {
    return this.findLocal(name)?.location;
  }

  private findLocal(name: string): Local | undefined {
    for (let at = this.blocks.length - 1; at >= 0; at--) {
      const found = this.blocks[at]?.get(name);
      if (found !== undefined) return found;
    }
    const outer = this.parent?.findLocal(name);
    if (outer === undefined) return undefined;
    this.captures.variables.add(outer.number);
    let location = this.upvalueLocations.get(outer.number);
    if (location === undefined) {
      location = { in: 'upvalues', at: this.sources.push(outer.location) - 1 };
      this.upvalueLocations.set(outer.number, location);
    }
    return { number: outer.number, location };
  }
}
