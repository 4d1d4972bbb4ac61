/** Tests that this build keeps every public name that the files of an earlier release declare. */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { describe, expect, test } from 'vitest';
import { METRICS } from '../../src/base/metrics.js';
import * as errors from '../../src/base/errors.js';
import { readManifest, type Manifest } from '../support/manifest.js';
import { RELEASES } from './releases.js';

type Errors = typeof errors;

const ROOT = join(import.meta.dirname, '../..');

/** What `previous` has and `current` lacks. */
function missing(previous: Iterable<string>, current: Iterable<string>): string[] {
  const present = new Set(current);
  return [...previous].filter((line) => !present.has(line));
}

/** A module of the earlier release, by its path in src/. */
const moduleOf = <T>(folder: string, path: string): Promise<T> => import(join(folder, 'dist', path)) as Promise<T>;

/** Returns a line for every command, argument and flag. */
function commandLines({ commands }: Manifest): string[] {
  return Object.entries(commands).flatMap(([id, { aliases, args, flags }]) => [
    id,
    ...aliases.map((alias) => `${alias}, for ${id}`),
    ...Object.keys(args).map((name, index) => `${id}: argument ${index + 1}, ${name}`),
    ...Object.entries(flags).flatMap(([name, { type, char, env, options = [] }]) => [
      `${id} --${name}, ${type}`,
      ...(char === undefined ? [] : [`${id} -${char}, for --${name}`]),
      ...(env === undefined ? [] : [`${env}, for ${id} --${name}`]),
      ...options.map((option) => `${id} --${name} ${option}`),
    ]),
  ]);
}

/** Returns the required arguments. A new one would break existing calls. */
function requirements({ commands }: Manifest, among: Manifest): string[] {
  return Object.entries(commands).flatMap(([id, { args }]) =>
    Object.entries(args).flatMap(([name, { required }]) =>
      required === true && id in among.commands ? [`${id} ${name}`] : [],
    ),
  );
}

/** Variables that the compiled program names anywhere, and those of its flags, whose names may be computed. */
function variables(folder: string): Set<string> {
  const files = readdirSync(join(folder, 'dist'), { recursive: true, encoding: 'utf8' });
  const texts = files
    .filter((path) => path.endsWith('.js'))
    .map((path) => readFileSync(join(folder, 'dist', path), 'utf8'));
  const flagVariables = Object.values(readManifest(folder).commands).flatMap(({ flags }) =>
    Object.values(flags).flatMap(({ env }) => env ?? []),
  );
  return new Set([...texts.flatMap((text) => text.match(/\bDCACHE_[A-Z_]+\b/g) ?? []), ...flagVariables]);
}

/** Returns the library's exported names and their members. `!` marks required ones. */
function libraryNames(folder: string): string[] {
  const entry = join(folder, 'dist/index.d.ts');
  const program = ts.createProgram([entry], {
    module: ts.ModuleKind.NodeNext,
    moduleResolution: ts.ModuleResolutionKind.NodeNext,
    target: ts.ScriptTarget.ES2023,
    strict: true,
    types: ['node'],
    typeRoots: [join(ROOT, 'node_modules/@types')],
  });
  const checker = program.getTypeChecker();
  const source = program.getSourceFile(entry);
  const library = source && checker.getSymbolAtLocation(source);
  if (library === undefined) throw new Error(`${entry} exports nothing`);
  return checker.getExportsOfModule(library).flatMap((exported) => {
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    const isType = (symbol.flags & ts.SymbolFlags.Type) !== 0;
    const type = isType ? checker.getDeclaredTypeOfSymbol(symbol) : checker.getTypeOfSymbol(symbol);
    const members = type.isUnion() || !(type.flags & ts.TypeFlags.Object) ? [] : checker.getPropertiesOfType(type);
    const publicMembers = members.filter(({ valueDeclaration: at }) => {
      return at === undefined || (ts.getCombinedModifierFlags(at) & ts.ModifierFlags.Private) === 0;
    });
    return [exported.name, ...publicMembers.map((member) => `${exported.name}.${member.name}`)];
  });
}

describe.each(RELEASES)('from $release', ({ folder }) => {
  test('commands, arguments, flags and their variables', () => {
    const [previous, current] = [readManifest(folder), readManifest(ROOT)];
    expect(missing(commandLines(previous), commandLines(current))).toEqual([]);
    expect(missing(requirements(current, previous), requirements(previous, current))).toEqual([]);
    expect(missing(variables(folder), variables(ROOT))).toEqual([]);
  });

  test('exported names of the library', async () => {
    const names = libraryNames(folder);
    expect(names).toContain('DcacheClient.get');
    expect(missing(names, libraryNames(ROOT))).toEqual([]);
    const previous = await moduleOf<object>(folder, 'index.js');
    expect(missing(Object.keys(previous), Object.keys(await import('../../src/index.js')))).toEqual([]);
  });

  test('error codes, each with the same consequences, and exit codes', async () => {
    const previous = await moduleOf<Errors>(folder, 'base/errors.js');
    const errorProperties = (table: Errors['ERRORS']): string[] =>
      Object.entries(table).map(([code, { grpcStatus, exitCode, outcome, retryable }]) =>
        [code, grpcStatus, exitCode, outcome, retryable].join(' '),
      );
    expect(missing(errorProperties(previous.ERRORS), errorProperties(errors.ERRORS))).toEqual([]);
    const exitCodes = (codes: Errors['EXIT_CODES']): string[] => codes.map(({ exitCode }) => String(exitCode));
    expect(missing(exitCodes(previous.EXIT_CODES), exitCodes(errors.EXIT_CODES))).toEqual([]);
  });

  test('metrics, with their types and labels', async () => {
    const previous = await moduleOf<{ METRICS: typeof METRICS }>(folder, 'base/metrics.js');
    const lines = (metrics: typeof METRICS): string[] =>
      Object.values(metrics).map(({ name, type, labels }) => `${type} ${name}{${labels.join()}}`);
    expect(missing(lines(previous.METRICS), lines(METRICS))).toEqual([]);
  });

  test('gRPC methods, messages and fields', () => {
    const buf = join(ROOT, 'node_modules/@bufbuild/buf/bin/buf');
    const config = JSON.stringify({ version: 'v2', breaking: { use: ['FILE'] } });
    const args = [buf, 'breaking', '.', '--against', join(folder, 'proto'), '--config', config];
    const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: join(ROOT, 'proto'), encoding: 'utf8' });
    expect(stdout + stderr).toBe('');
  });
});
