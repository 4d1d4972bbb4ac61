/** Lists the public names that the files of a build declare, and keeps the cumulative list of all releases. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import type * as errors from '../../src/base/errors.js';
import type * as metrics from '../../src/base/metrics.js';
import { readManifest, type Manifest } from '../support/manifest.js';
import type { Release } from './releases.js';

const ROOT = join(import.meta.dirname, '../..');
const LIST = join(ROOT, 'test/release/stored/public-names.txt');
export const BUF = join(ROOT, 'node_modules/@bufbuild/buf/bin/buf');

/** What `previous` has and `current` lacks. */
export function missing(previous: Iterable<string>, current: Iterable<string>): string[] {
  const present = new Set(current);
  return [...previous].filter((line) => !present.has(line));
}

/** A module of a build, by its path in src/. */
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

/** Returns a line for each number of arguments that a command accepts. A new required argument removes a line. */
function argumentCounts({ commands }: Manifest): string[] {
  return Object.entries(commands).flatMap(([id, { args }]) => {
    const all = Object.values(args);
    const least = all.findLastIndex(({ required }) => required === true) + 1;
    return Array.from({ length: all.length - least + 1 }, (_, i) => `${id}: argument count ${least + i}`);
  });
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

/** Returns the library's exported names and their members. */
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
    // TypeScript ends the name of a symbol key with a number that differs between compilations.
    return [exported.name, ...publicMembers.map(({ name }) => `${exported.name}.${name.replace(/@\d+$/, '')}`)];
  });
}

/** The parts of protobuf's descriptors of files, messages, enums and services that programs depend on. */
interface Descriptor {
  readonly name: string;
  readonly package?: string;
  readonly messageType?: readonly Descriptor[];
  readonly nestedType?: readonly Descriptor[];
  readonly enumType?: readonly Descriptor[];
  readonly service?: readonly Descriptor[];
  readonly oneofDecl?: readonly { readonly name: string }[];
  readonly value?: readonly { readonly name: string; readonly number: number }[];
  readonly field?: readonly {
    readonly name: string;
    readonly number: number;
    readonly label: string;
    readonly type: string;
    readonly typeName?: string;
    readonly oneofIndex?: number;
  }[];
  readonly method?: readonly {
    readonly name: string;
    readonly inputType: string;
    readonly outputType: string;
    readonly clientStreaming?: boolean;
    readonly serverStreaming?: boolean;
  }[];
}

function descriptorLines(descriptor: Descriptor, path: string): string[] {
  const { messageType = [], nestedType = [], enumType = [], service = [] } = descriptor;
  const { field = [], oneofDecl = [], value = [], method = [] } = descriptor;
  const side = (type: string, isStream = false): string => `(${isStream ? 'stream ' : ''}${type})`;
  return [
    path,
    ...value.map(({ name, number }) => `${path}.${name} = ${number}`),
    ...field.map(({ name, number, label, type, typeName = type, oneofIndex }) => {
      const oneof = oneofIndex === undefined ? '' : `, oneof ${oneofDecl[oneofIndex]?.name}`;
      return `${path}.${name} = ${number}, ${label === 'LABEL_REPEATED' ? 'repeated ' : ''}${typeName}${oneof}`;
    }),
    ...method.map(
      ({ name, inputType, outputType, clientStreaming, serverStreaming }) =>
        `${path}.${name}${side(inputType, clientStreaming)} returns ${side(outputType, serverStreaming)}`,
    ),
    ...[...messageType, ...nestedType, ...enumType, ...service].flatMap((child) =>
      descriptorLines(child, `${path}.${child.name}`),
    ),
  ];
}

function protobufLines(folder: string): string[] {
  const args = [BUF, 'build', '--exclude-imports', '--exclude-source-info', '--output', '-#format=json'];
  const image = execFileSync(process.execPath, args, { cwd: join(folder, 'proto'), encoding: 'utf8' });
  const { file: files } = JSON.parse(image) as { readonly file: readonly Descriptor[] };
  return files.flatMap((file) => [file.name, ...descriptorLines(file, file.package ?? '')]);
}

interface NameKind {
  /** The first word of its lines in the list. */
  readonly kind: string;
  /** @param folder The directory of a release, or the project root. */
  readonly namesIn: (folder: string) => Iterable<string> | Promise<Iterable<string>>;
}

export const NAME_KINDS: readonly NameKind[] = [
  {
    kind: 'command',
    namesIn: (folder) => [commandLines, argumentCounts].flatMap((list) => list(readManifest(folder))),
  },
  { kind: 'variable', namesIn: variables },
  { kind: 'declaration', namesIn: libraryNames },
  { kind: 'export', namesIn: async (folder) => Object.keys(await moduleOf<object>(folder, 'index.js')) },
  {
    kind: 'error',
    async namesIn(folder) {
      const { ERRORS, EXIT_CODES } = await moduleOf<typeof errors>(folder, 'base/errors.js');
      return [
        ...Object.entries(ERRORS).map(([code, { grpcStatus, exitCode, outcome, retryable }]) =>
          [code, grpcStatus, exitCode, outcome, retryable].join(' '),
        ),
        ...EXIT_CODES.map(({ exitCode }) => `exit code ${exitCode}`),
      ];
    },
  },
  {
    kind: 'metric',
    async namesIn(folder) {
      const { METRICS } = await moduleOf<typeof metrics>(folder, 'base/metrics.js');
      return Object.values(METRICS).map(({ name, type, labels }) => `${name}{${labels.join()}} ${type}`);
    },
  },
  { kind: 'protobuf', namesIn: protobufLines },
];

const readList = (): string[] => readFileSync(LIST, 'utf8').match(/.+/g) ?? [];

/** Returns the names of one kind in the list. The kind `release` names the releases that the list covers. */
export function recordedNames(kind: string): string[] {
  return readList().flatMap((line) => (line.startsWith(`${kind} `) ? [line.slice(kind.length + 1)] : []));
}

/** Adds the names of an installed release to the list, and removes none. */
export async function recordNames({ release, folder }: Release): Promise<void> {
  const lines = new Set(readList()).add(`release ${release}`);
  for (const { kind, namesIn } of NAME_KINDS) for (const name of await namesIn(folder)) lines.add(`${kind} ${name}`);
  writeFileSync(LIST, `${[...lines].sort().join('\n')}\n`);
}
