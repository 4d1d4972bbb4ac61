/** Reads the tokens of a path or a regular expression. */
import { JsonError } from './syntax.js';

/** It bounds the recursion of the parsers, and of what evaluates their results. */
const MAX_NESTING = 64;

export class Tokens {
  protected at = 0;
  private nesting = 0;
  private readonly text: string;
  private readonly subject: string;

  constructor(subject: string, text: string) {
    this.subject = subject;
    this.text = text;
  }

  /** @param pattern It must be sticky. */
  protected take(pattern: RegExp): RegExpExecArray | undefined {
    pattern.lastIndex = this.at;
    const match = pattern.exec(this.text) ?? undefined;
    if (match !== undefined) this.at = pattern.lastIndex;
    return match;
  }

  protected expect(pattern: RegExp, description: string): RegExpExecArray {
    return this.take(pattern) ?? this.fail(`expected ${description}`);
  }

  protected nest(levels: 1 | -1): void {
    if ((this.nesting += levels) > MAX_NESTING) this.fail(`more than ${MAX_NESTING} levels`);
  }

  protected fail(problem: string): never {
    throw new JsonError(`invalid ${this.subject} at position ${this.at}: ${problem}`);
  }
}
