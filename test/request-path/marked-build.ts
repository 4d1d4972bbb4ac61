/** Builds an instrumented copy of the compiled sources, in which each function reports that it is entered. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import ts from 'typescript';

const ROOT = join(import.meta.dirname, '../..');
/** Below node_modules, so that Vitest loads it as it is and packages are found. */
const FOLDER = join(ROOT, 'node_modules/.cache/request-path');
/** No node has them; tables of numbers and generated code are no stops on a way. */
const LEFT_OUT = /^(cli|bench|client|page)\/|\/generated\/|\/worker\.js$/;

interface MarkedFunction {
  readonly file: string;
  readonly name: string;
}

export interface MarkedBuild {
  readonly folder: string;
  /** By the number that each says. */
  readonly functions: readonly MarkedFunction[];
}

export function markBuild(): MarkedBuild {
  rmSync(FOLDER, { recursive: true, force: true });
  cpSync(join(ROOT, 'dist'), join(FOLDER, 'dist'), { recursive: true });
  cpSync(join(ROOT, 'proto'), join(FOLDER, 'proto'), { recursive: true });
  cpSync(join(ROOT, 'package.json'), join(FOLDER, 'package.json'));
  const functions: MarkedFunction[] = [];
  const dist = join(FOLDER, 'dist');
  for (const path of readdirSync(dist, { recursive: true, encoding: 'utf8' })) {
    const name = path.split(sep).join('/');
    if (!name.endsWith('.js') || LEFT_OUT.test(name)) continue;
    const text = readFileSync(join(dist, path), 'utf8');
    writeFileSync(
      join(dist, path),
      marked(text, (called) => functions.push({ file: name, name: called }) - 1),
    );
  }
  return { folder: FOLDER, functions };
}

/** @param number a new one for each function */
export function marked(text: string, number: (name: string) => number): string {
  const source = ts.createSourceFile('module.js', text, ts.ScriptTarget.ES2023, true, ts.ScriptKind.JS);
  const insertions: { readonly at: number; readonly text: string }[] = [];
  const visit = (node: ts.Node): void => {
    const body = ts.isFunctionLike(node) && 'body' in node ? (node.body as ts.Node | undefined) : undefined;
    if (body !== undefined) {
      const name = ts.getNameOfDeclaration(node as ts.Declaration)?.getText(source) ?? '=>';
      const says = `globalThis.onEntered?.(${number(name)})`;
      if (ts.isBlock(body)) insertions.push({ at: body.getStart(source) + 1, text: `${says};` });
      else {
        insertions.push({ at: body.getStart(source), text: `(${says}, ` }, { at: body.end, text: ')' });
      }
    }
    ts.forEachChild(node, visit);
  };
  visit(source);
  let result = '';
  let from = 0;
  // Of two at one place the outer function comes first, and what ends comes before what begins.
  for (const { at, text: inserted } of insertions.toSorted((a, b) => a.at - b.at)) {
    result += text.slice(from, at) + inserted;
    from = at;
  }
  return result + text.slice(from);
}
