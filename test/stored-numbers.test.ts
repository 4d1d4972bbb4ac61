/**
 * Pins the numbers that reach a disk: formats, tags, flags, and the lists whose indexes are stored. A change of one would
 * pass every round-trip test, and misread the data of earlier releases. stored-numbers.json names them by file. They
 * are read from the source, because most are private to their codecs. A list or table may only grow, and a constant
 * that is renamed or moved takes its value along.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { expect, test } from 'vitest';

const read = (path: string): string => readFileSync(join(import.meta.dirname, path), 'utf8');

const PINNED = JSON.parse(read('stored-numbers.json')) as Record<string, Record<string, unknown>>;

/** Returns the value of a literal, or the text of any other expression. */
function valueOf(node: ts.Expression): unknown {
  if (ts.isAsExpression(node) || ts.isSatisfiesExpression(node)) return valueOf(node.expression);
  if (ts.isNumericLiteral(node)) return Number(node.text);
  if (ts.isStringLiteral(node)) return node.text;
  if (ts.isArrayLiteralExpression(node)) return node.elements.map(valueOf);
  if (!ts.isObjectLiteralExpression(node)) return node.getText();
  return Object.fromEntries(
    node.properties
      .filter(ts.isPropertyAssignment)
      .map(({ name, initializer }) => [name.getText().replaceAll("'", ''), valueOf(initializer)]),
  );
}

function constantsOf(file: string): Map<string, unknown> {
  const { statements } = ts.createSourceFile(file, read(`../src/${file}`), ts.ScriptTarget.Latest, true);
  const declarations = statements.filter(ts.isVariableStatement).flatMap((each) => each.declarationList.declarations);
  return new Map(declarations.map(({ name, initializer }) => [name.getText(), initializer && valueOf(initializer)]));
}

test.each(Object.entries(PINNED))('the stored numbers of %s keep their meaning', (file, pinned) => {
  const constants = constantsOf(file);
  const found = Object.entries(pinned).map(([name, expected]) => {
    const value = constants.get(name);
    return [name, Array.isArray(value) && Array.isArray(expected) ? value.slice(0, expected.length) : value];
  });
  expect(Object.fromEntries(found)).toMatchObject(pinned);
});
