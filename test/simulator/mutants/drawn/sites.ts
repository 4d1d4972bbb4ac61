/**
 * Lists the small mutations of a source file, draws among them, and plants them behind the switches of switches.ts. The
 * operators are the usual ones of PIT and Stryker. Assertions, errors, logs and metrics are left alone, as is the code
 * that runs when a module is loaded.
 */
import { createHash } from 'node:crypto';
import ts from 'typescript';

export interface Mutation {
  /** It survives changes to other lines. */
  readonly id: string;
  readonly file: string;
  readonly line: number;
  readonly description: string;
  /** The text from `start` up to `end` becomes `planted`, in which SITE stands for the number of the switch. */
  readonly start: number;
  readonly end: number;
  readonly planted: string;
}

interface Change {
  readonly becomes: string;
  readonly planted: string;
}

const SITE = '$site';
const SWITCHES = '$switches';
const OTHER_OPERATORS: Readonly<Record<string, readonly string[]>> = {
  '<': ['<=', '>='],
  '<=': ['<', '>'],
  '>': ['>=', '<='],
  '>=': ['>', '<'],
  '===': ['!=='],
  '!==': ['==='],
  '+': ['-'],
  '-': ['+'],
  '*': ['/'],
  '/': ['*'],
};
const OTHER_FUNCTIONS: Readonly<Record<string, string>> = { 'Math.min': 'Math.max', 'Math.max': 'Math.min' };
const DIAGNOSTIC_CALL = /^assert|\b(logger|metrics)\b/;

export function mutationsOf(file: string, source: string): readonly Mutation[] {
  const root = ts.createSourceFile(file, source, ts.ScriptTarget.Latest, true);
  const lines = source.split('\n');
  const occurrences = new Map<string, number>();
  const mutations: Mutation[] = [];
  const visit = (node: ts.Node, isInFunction: boolean): void => {
    if (ts.isTypeNode(node) || isDiagnostic(node)) return;
    for (const { becomes, planted } of isInFunction ? changesOf(node) : []) {
      const [start, end] = [node.getStart(), node.getEnd()];
      const { line } = root.getLineAndCharacterOfPosition(start);
      const description = `\`${node.getText().replaceAll(/\s+/g, ' ')}\` ${becomes}`;
      const name = [file, lines[line]?.trim(), description].join('\n');
      occurrences.set(name, (occurrences.get(name) ?? 0) + 1);
      const id = digestOf(`${name}\n${occurrences.get(name)}`).slice(0, 8);
      mutations.push({ id, file, line: line + 1, description, start, end, planted });
    }
    ts.forEachChild(node, (child) => visit(child, isInFunction || ts.isFunctionLike(node)));
  };
  visit(root, false);
  return mutations;
}

/** Returns the first `count` of a random order, without those that overlap an earlier one. */
export function drawMutations(all: readonly Mutation[], draw: number, count: number): readonly Mutation[] {
  const ranked = all.map((mutation) => ({ mutation, rank: digestOf(`${draw} ${mutation.id}`) }));
  const drawn: Mutation[] = [];
  for (const { mutation } of ranked.sort((a, b) => (a.rank < b.rank ? -1 : 1))) {
    if (drawn.length === count) break;
    const overlaps = ({ file, start, end }: Mutation): boolean =>
      file === mutation.file && start < mutation.end && mutation.start < end;
    if (!drawn.some(overlaps)) drawn.push(mutation);
  }
  return drawn;
}

/** Plants those of `mutations` that belong to the file. The index of each is the number of its switch. */
export function sourceWithSwitches(file: string, source: string, mutations: readonly Mutation[], from: string): string {
  const own = [...mutations.entries()].filter(([, mutation]) => mutation.file === file);
  let text = source;
  for (const [site, { start, end, planted }] of own.sort(([, a], [, b]) => b.start - a.start))
    text = text.slice(0, start) + planted.replace(SITE, `${site}`) + text.slice(end);
  return `import * as ${SWITCHES} from ${JSON.stringify(from)};\n${text}`;
}

function digestOf(text: string): string {
  return createHash('sha1').update(text).digest('hex');
}

function isDiagnostic(node: ts.Node): boolean {
  const expression = ts.isExpressionStatement(node) ? node.expression : node;
  if (ts.isNewExpression(expression)) return expression.expression.getText().endsWith('Error');
  return ts.isCallExpression(expression) && DIAGNOSTIC_CALL.test(expression.expression.getText());
}

function changesOf(node: ts.Node): readonly Change[] {
  if (ts.isExpressionStatement(node)) {
    if (ts.findAncestor(node, ts.isFunctionLike)?.kind === ts.SyntaxKind.Constructor) return [];
    return [{ becomes: 'is removed', planted: `{ if (!${SWITCHES}.skips(${SITE})) ${node.getText()} }` }];
  }
  const forced = truthsFor(node).map((truth) => ({
    becomes: `becomes ${truth}`,
    planted: `${SWITCHES}.forced(${SITE}, ${node.getText()}, ${truth})`,
  }));
  return [...forced, ...operatorChangesOf(node)];
}

/** A condition gets either value, a literal the other one, and an operand of `&&` or `||` the one that removes it. */
function truthsFor(node: ts.Node): readonly boolean[] {
  const { kind, parent } = node;
  if (kind === ts.SyntaxKind.TrueKeyword || kind === ts.SyntaxKind.FalseKeyword)
    return [kind === ts.SyntaxKind.FalseKeyword];
  if (ts.isIfStatement(parent) && parent.expression === node) return [true, false];
  if (ts.isConditionalExpression(parent) && parent.condition === node) return [true, false];
  if (!ts.isBinaryExpression(parent) || node === parent.operatorToken) return [];
  const operator = parent.operatorToken.getText();
  if (ts.isBinaryExpression(node) && node.operatorToken.getText() === operator) return [];
  return operator === '&&' || operator === '||' ? [operator === '&&'] : [];
}

function operatorChangesOf(node: ts.Node): readonly Change[] {
  const change = (other: string, operands: readonly ts.Node[], original: string, mutated: string): Change => {
    const texts = operands.map((operand) => operand.getText()).join(', ');
    const planted = `${SWITCHES}.operated(${SITE}, ${texts}, (a, b) => ${original}, (a, b) => ${mutated})`;
    return { becomes: `uses ${other}`, planted };
  };
  if (ts.isCallExpression(node) && node.arguments.length === 2 && !node.arguments.some(ts.isSpreadElement)) {
    const name = node.expression.getText();
    const other = Object.hasOwn(OTHER_FUNCTIONS, name) ? OTHER_FUNCTIONS[name] : undefined;
    return other === undefined ? [] : [change(other, node.arguments, `${name}(a, b)`, `${other}(a, b)`)];
  }
  if (!ts.isBinaryExpression(node)) return [];
  const operands = [node.left, node.right];
  const operator = node.operatorToken.getText();
  if (operator === '+' && operands.some((each) => ts.isStringLiteralLike(each) || ts.isTemplateExpression(each)))
    return [];
  return (OTHER_OPERATORS[operator] ?? []).map((other) => change(other, operands, `a ${operator} b`, `a ${other} b`));
}
