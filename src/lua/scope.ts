/** Where the names of a function's text lead to. Locals that inner functions keep are cells of their own, made anew by each run of their declaration. */
import type { Value } from './values.js';

export interface Cell {
  value: Value;
}

/** One call of a function. */
export class Frame {
  readonly locals: Value[] = [];
  readonly cells: Cell[] = [];
  /** Whoever has called it can go on later (pause.ts). */
  mayPause = false;
  /** Of the functions around. */
  readonly kept: readonly Cell[];
  /** What `...` stands for. */
  readonly rest: readonly Value[];

  constructor(kept: readonly Cell[], rest: readonly Value[]) {
    this.kept = kept;
    this.rest = rest;
  }
}

export interface VariableLocation {
  readonly in: 'locals' | 'cells' | 'kept';
  readonly at: number;
}

/** What inner functions keep is known when all of the text has been seen once: by the numbers of the declarations. */
export class Keeping {
  readonly kept = new Set<number>();
  declared = 0;
}

interface Local {
  readonly number: number;
  readonly place: VariableLocation;
}

/** Lua's own bound. */
const MOST_LOCALS = 200;

export class Scope {
  /** Undefined for the text as a whole. */
  private readonly around: Scope | undefined;
  /** How deep its text nests. */
  levels = 0;
  /** From where the cells come that the function keeps when it is made. */
  readonly sources: VariableLocation[] = [];
  private readonly keeping: Keeping;
  private readonly blocks: Map<string, Local>[] = [new Map<string, Local>()];
  private readonly keptNames = new Map<number, VariableLocation>();
  private locals = 0;
  private cells = 0;

  constructor(keeping: Keeping, around: Scope | undefined) {
    this.keeping = keeping;
    this.around = around;
  }

  open(): void {
    this.blocks.push(new Map());
  }

  close(): void {
    this.blocks.pop();
  }

  declare(name: string): VariableLocation {
    const number = this.keeping.declared++;
    const place: VariableLocation = this.keeping.kept.has(number)
      ? { in: 'cells', at: this.cells++ }
      : { in: 'locals', at: this.locals++ };
    this.blocks.at(-1)?.set(name, { number, place });
    return place;
  }

  get hasTooManyLocals(): boolean {
    return this.blocks.reduce((sum, block) => sum + block.size, 0) > MOST_LOCALS;
  }

  /** Undefined: a global. */
  find(name: string): VariableLocation | undefined {
    return this.findLocal(name)?.place;
  }

  private findLocal(name: string): Local | undefined {
    for (let at = this.blocks.length - 1; at >= 0; at--) {
      const found = this.blocks[at]?.get(name);
      if (found !== undefined) return found;
    }
    const outer = this.around?.findLocal(name);
    if (outer === undefined) return undefined;
    this.keeping.kept.add(outer.number);
    let place = this.keptNames.get(outer.number);
    if (place === undefined) {
      place = { in: 'kept', at: this.sources.push(outer.place) - 1 };
      this.keptNames.set(outer.number, place);
    }
    return { number: outer.number, place };
  }
}
