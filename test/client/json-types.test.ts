import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import ts from 'typescript';
import { expect, test } from 'vitest';

/** Programs that depend on the package, and know only its types. */
const PROJECT = join(import.meta.dirname, 'programs');

interface CompileError {
  readonly line: number;
  readonly reason: string;
}

const { options, fileNames } = ts.parseJsonConfigFileContent(
  ts.readConfigFile(join(PROJECT, 'tsconfig.json'), (path) => readFileSync(path, 'utf8')).config,
  ts.sys,
  PROJECT,
);
const program = ts.createProgram(fileNames, options);

function compileErrorsIn(file: string): CompileError[] {
  const source = program.getSourceFile(file);
  return ts.getPreEmitDiagnostics(program, source).map(({ start = 0, messageText }) => ({
    line: (source?.getLineAndCharacterOfPosition(start).line ?? 0) + 1,
    reason: ts.flattenDiagnosticMessageText(messageText, '\n'),
  }));
}

test('the declarations of the package compile', () => {
  const dist = join(import.meta.dirname, '../../dist');
  const declarations = program.getSourceFiles().filter(({ fileName }) => fileName.startsWith(dist));
  expect(declarations.length).toBeGreaterThan(0);
  const errors = declarations.flatMap((source) => program.getSemanticDiagnostics(source));
  expect(errors.map(({ file, messageText }) => [file?.fileName, messageText])).toEqual([]);
});

test.each(fileNames.map((file) => [basename(file), file]))(
  '%s compiles, except for the lines annotated as errors',
  (_, file) => {
    const expected = readFileSync(file, 'utf8')
      .split('\n')
      .flatMap((text, i) => {
        const reason = /\/\/ refused: (.+)$/.exec(text)?.[1];
        return reason === undefined ? [] : [{ line: i + 1, reason: expect.stringContaining(reason) as string }];
      });
    expect(compileErrorsIn(file)).toEqual(expected);
  },
);
