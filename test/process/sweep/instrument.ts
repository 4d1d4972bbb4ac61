/** Builds a copy of the program in which each function that handles requests first calls the agent (agent.cjs). */
import { cpSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { SourceMap, type SourceMapPayload } from 'node:module';
import { join } from 'node:path';
import ts from 'typescript';

const ROOT = join(import.meta.dirname, '../../..');
const COPIED: readonly string[] = ['bin', 'bundle', 'package.json'];
/** An error in a module below these acts like one in the middle of its caller. The simulator plants those of the store. */
const SWEPT =
  /^(actors\/(data|locked-keys|staged|raft-mode|rpc-server|ecc\/(ecc-router|all-partitions|partition\/|transactions\/))|redis\/|net\/protocols\/forwarding|net\/grpc\/session|service\/)/;

/** Returns the path of the program in `folder`. */
export function buildInstrumented(folder: string): string {
  for (const name of readdirSync(ROOT)) {
    if (COPIED.includes(name)) cpSync(join(ROOT, name), join(folder, name), { recursive: true });
    else if (!name.startsWith('.')) symlinkSync(join(ROOT, name), join(folder, name));
  }
  const bundle = join(folder, 'bundle');
  for (const name of readdirSync(bundle, { recursive: true, encoding: 'utf8' }))
    if (name.endsWith('.js.map')) instrument(join(bundle, name.slice(0, -'.map'.length)));
  return join(folder, 'bin/dcache');
}

function sweptModuleOf(source: string): string | undefined {
  const module = /^(?:\.\.\/)+(?:src|dist)\/(.*)\.[jt]s$/.exec(source)?.[1];
  return module !== undefined && SWEPT.test(module) ? module : undefined;
}

function instrument(path: string): void {
  const payload = JSON.parse(readFileSync(`${path}.map`, 'utf8')) as SourceMapPayload;
  if (!payload.sources.some(sweptModuleOf)) return;
  const map = new SourceMap(payload);
  const file = ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true);
  let [text, copiedTo] = ['', 0];
  const visit = (node: ts.Node): void => {
    const name = isFallibleBody(node) ? nameOf(node.parent as ts.SignatureDeclaration) : undefined;
    if (name !== undefined) {
      const start = node.getStart();
      const { line, character } = file.getLineAndCharacterOfPosition(start);
      const entry = map.findEntry(line, character);
      const module = 'originalSource' in entry ? sweptModuleOf(entry.originalSource) : undefined;
      if (module !== undefined) {
        text += `${file.text.slice(copiedTo, start + 1)}globalThis.onSweptCall?.("${module} ${name}");`;
        copiedTo = start + 1;
      }
    }
    ts.forEachChild(node, visit);
  };
  visit(file);
  writeFileSync(path, text + file.text.slice(copiedTo));
}

/** Nothing can fail between the entry of a function and a `try` with which it begins. */
function isFallibleBody(node: ts.Node): boolean {
  if (!ts.isBlock(node) || !ts.isFunctionLike(node.parent)) return false;
  const [first] = node.statements;
  return first === undefined || !ts.isTryStatement(first);
}

/** Returns undefined for an anonymous callback. */
function nameOf(node: ts.SignatureDeclaration): string | undefined {
  if (ts.isConstructorDeclaration(node)) return 'constructor';
  const name = ts.getNameOfDeclaration(node) ?? (ts.isPropertyDeclaration(node.parent) ? node.parent.name : undefined);
  return name !== undefined && ts.isIdentifier(name) ? name.text : undefined;
}
