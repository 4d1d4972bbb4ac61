/**
 * Checks every example of the manual without running it, since many need several machines or another language's client. Shell commands
 * must parse and use existing commands, flags, scripts and files. code-blocks.test.ts, client-failover.test.ts and
 * tutorials.test.ts run the examples that they can.
 */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { describe, expect, test } from 'vitest';
import { parseConfig } from '../../src/node/config/config-file.js';
import { blocksOf, commandsIn, PAGES, proseOf, read, ROOT } from './pages.js';

interface Flag {
  readonly name: string;
  readonly char?: string;
  readonly env?: string;
}

const { commands } = JSON.parse(read('oclif.manifest.json')) as {
  readonly commands: Readonly<Record<string, { readonly flags: Readonly<Record<string, Flag>> }>>;
};
const { scripts } = JSON.parse(read('package.json')) as { readonly scripts: Readonly<Record<string, string>> };
const nodeVariables = Object.values(commands['node:start']?.flags ?? {}).map(({ env }) => env);

/** Matches the arguments of `dcache` where it is the program of a command line, directly or in a container. */
const DCACHE = /(?:^(?:\$ )?|npx |\.\/|exec n\d |docker run .* )dcache ([a-z].*)/;
/** The default ports of n1 to n5. */
const DEFAULT_PORT = /^7[1-7]0[1-5]$/;

function checkDcache(line: string): string[] {
  const words = DCACHE.exec(line)?.[1]?.split(' | ')[0]?.split(/\s+/) ?? [];
  const [first, second] = words;
  if (first === undefined || first === 'help') return [];
  const command = commands[`${first}:${second}`] ?? commands[first];
  if (command === undefined) {
    const isTopic = second === undefined && Object.keys(commands).some((id) => id.startsWith(`${first}:`));
    return isTopic ? [] : [`unknown command: ${line}`];
  }
  const known = Object.values(command.flags).flatMap(({ name, char }) => [`--${name}`, `-${char ?? ''}`]);
  const flags = words.filter((word) => /^--?[a-z]/.test(word) && word !== '--help');
  return flags.filter((flag) => !known.includes(flag)).map((flag) => `unknown flag ${flag}: ${line}`);
}

function checkCommand(line: string): string[] {
  const script = /npm run ([a-z:]+)/.exec(line)?.[1];
  const benchmark = /npm run bench -- ([a-z-]+)/.exec(line)?.[1];
  const files = [
    ...(line.match(/(?<!\/)\bdeploy\/[\w.-]+/g) ?? []),
    ...(benchmark ? [`test/benchmarks/${benchmark}.ts`] : []),
  ];
  const variable = /^(DCACHE_\w+)=\S+$/.exec(line)?.[1];
  return [
    ...checkDcache(line),
    ...(script === undefined || script in scripts ? [] : [`unknown script: ${line}`]),
    ...(variable === undefined || nodeVariables.includes(variable) ? [] : [`unknown variable: ${line}`]),
    ...files.filter((file) => !existsSync(join(ROOT, file))).map((file) => `missing file: ${file}`),
  ];
}

/** Runs a syntax checker on the text, if the program is installed. */
function syntaxProblems(text: string, program: string, ...args: string[]): string[] {
  const { error, status, stdout, stderr } = spawnSync(program, args, { input: text, encoding: 'utf8' });
  return error !== undefined || status === 0 ? [] : [stdout + stderr];
}

function checkShell(text: string): string[] {
  const lines = text.replaceAll(/\\\n\s*/g, '').split('\n');
  const problems = lines.flatMap((line) => checkCommand(line.replace(/\s+#.*/, '').trim()));
  return [...syntaxProblems(text, 'sh', '-n'), ...problems];
}

function checkScript(text: string): string[] {
  const compilerOptions = { module: ts.ModuleKind.ESNext, target: ts.ScriptTarget.ES2022 };
  const { diagnostics = [] } = ts.transpileModule(text, { compilerOptions, reportDiagnostics: true });
  return diagnostics.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'));
}

/** Java and C# cannot be compiled without their client libraries, so only strings and brackets are checked. */
function checkBrackets(text: string): string[] {
  const pairs = /\(\)|\[]|\{}/;
  let rest = text.replaceAll(/"[^"\n]*"/g, '').replaceAll(/[^"()[\]{}]/g, '');
  while (pairs.test(rest)) rest = rest.replace(pairs, '');
  return rest === '' ? [] : [`unmatched: ${rest}`];
}

function checkPorts(text: string): string[] {
  return (text.match(/\b7\d{3}\b/g) ?? []).filter((port) => !DEFAULT_PORT.test(port));
}

/** A block in a language that is not listed here fails. */
const CHECKS: Readonly<Record<string, (text: string) => string[]>> = {
  sh: checkShell,
  console: (text) => commandsIn(text).flatMap(({ command }) => checkShell(command)),
  js: checkScript,
  ts: checkScript,
  python: (text) => syntaxProblems(text, 'python3', '-c', 'import ast, sys; ast.parse(sys.stdin.read())'),
  ruby: (text) => syntaxProblems(text, 'ruby', '-c'),
  php: (text) => syntaxProblems(`<?php\n${text}`, 'php', '-l'),
  go: (text) => syntaxProblems(text, 'gofmt', '-e'),
  java: checkBrackets,
  csharp: checkBrackets,
  haproxy: (text) => (text.includes('httpchk GET /healthz') ? [] : ['the health check is missing']),
  yaml: (text) => (Object.keys(parseConfig('node.yaml', text)).length > 0 ? [] : ['the file sets nothing']),
  // Diagrams have only their ports checked.
  text: () => [],
};

describe.each(PAGES)('%s', (page) => {
  test('has valid code blocks', () => {
    const problems = blocksOf(page).flatMap(({ language, text }) => [
      ...(CHECKS[language]?.(text) ?? [`no check for the language "${language}"`]),
      ...checkPorts(text),
    ]);
    expect(problems).toEqual([]);
  });

  test('names existing commands and flags in its text', () => {
    const spans = [...proseOf(page).matchAll(/`([^`\n]+)`/g)].map(([, code = '']) => code);
    expect(spans.flatMap(checkCommand)).toEqual([]);
  });
});

test.for([
  'dcache cluster begin',
  'dcache node start --id n1 \\\n  --maxmemory 1gb',
  'docker compose -f deploy/compose.yaml up',
  'npm run bench -- nothing',
  'DCACHE_MAXMEMORY=1gb',
  'for i in 1 2; do',
])('an error is detected: %s', (text) => {
  expect(checkShell(text)).toHaveLength(1);
});
