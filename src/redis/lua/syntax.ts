/** Defines the tokens and the syntax tree of a script. */

export interface Token {
  readonly type: 'name' | 'number' | 'string' | 'sign' | 'end';
  /** The token's source text. */
  readonly text: string;
  readonly value?: string | number;
  readonly line: number;
}

export class CompileError extends Error {
  constructor(line: number, message: string) {
    super(`user_script:${line}: ${message}`);
  }
}

export type Operator = '+' | '-' | '*' | '/' | '%' | '^' | '..' | '==' | '~=' | '<' | '<=' | '>' | '>=';

interface Located {
  readonly line: number;
}

export interface FunctionBody extends Located {
  readonly parameters: readonly string[];
  /** Whether the parameter list ends with `...`. */
  readonly isVararg: boolean;
  readonly body: Block;
}

export type Expression = Located &
  (
    | { readonly type: 'constant'; readonly value: undefined | boolean | number | string }
    | { readonly type: 'rest' }
    | { readonly type: 'name'; readonly name: string }
    | ({ readonly type: 'function' } & FunctionBody)
    | {
        readonly type: 'table';
        readonly items: readonly Expression[];
        readonly fields: readonly { readonly key: Expression; readonly value: Expression }[];
      }
    | { readonly type: 'and' | 'or'; readonly left: Expression; readonly right: Expression }
    | { readonly type: 'unary'; readonly operator: 'not' | '-' | '#'; readonly argument: Expression }
    | { readonly type: 'binary'; readonly operator: Operator; readonly left: Expression; readonly right: Expression }
    | { readonly type: 'index'; readonly base: Expression; readonly key: Expression }
    /**
     * @property method Set for a method call. The function is a field of `base`, which is passed as the first argument.
     */
    | {
        readonly type: 'call';
        readonly base: Expression;
        readonly method?: string;
        readonly args: readonly Expression[];
      }
    /** A parenthesized expression, in which a call yields a single value. */
    | { readonly type: 'single'; readonly of: Expression }
  );

export type Block = readonly Statement[];

export type Statement = Located & {
  /** Whether its own expressions contain calls. Those in nested blocks do not count. */
  hasCalls?: boolean;
} & (
    | { readonly type: 'local'; readonly names: readonly string[]; readonly values: readonly Expression[] }
    | { readonly type: 'assign'; readonly targets: readonly Expression[]; readonly values: readonly Expression[] }
    | { readonly type: 'call'; readonly call: Expression }
    | { readonly type: 'local-function'; readonly name: string; readonly made: FunctionBody }
    | { readonly type: 'return'; readonly values: readonly Expression[] }
    | { readonly type: 'do'; readonly body: Block }
    | { readonly type: 'break' }
    | {
        readonly type: 'if';
        readonly clauses: readonly { readonly condition: Expression; readonly body: Block }[];
        readonly elseBlock: Block | undefined;
      }
    | { readonly type: 'while'; readonly condition: Expression; readonly body: Block }
    | { readonly type: 'repeat'; readonly body: Block; readonly until: Expression }
    | {
        readonly type: 'count';
        readonly name: string;
        readonly from: Expression;
        readonly to: Expression;
        readonly step: Expression | undefined;
        readonly body: Block;
      }
    | {
        readonly type: 'iterate';
        readonly names: readonly string[];
        readonly values: readonly Expression[];
        readonly body: Block;
      }
  );
