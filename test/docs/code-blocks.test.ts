/** Runs the code blocks of the pages that need only a local cluster, from top to bottom, in an empty directory. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import ts from 'typescript';
import { beforeAll, describe, expect, test } from 'vitest';
import { defaultNode } from '../../src/core/cluster/default-layout.js';
import { fetchClusterReport } from '../../src/net/grpc/cluster-client.js';
import { clientDialer } from '../../src/net/security/client-dialer.js';
import { takeDefaultPorts } from '../process/default-ports.js';
import { Child } from '../support/child.js';
import { MAX_WAIT_MS, until } from '../support/until.js';
import { blocksOf, commandsIn, ROOT, type ShellCommand } from './pages.js';

const PAGES = [
  'README.md',
  'docs/guides/node-client.md',
  'docs/guides/node-integration.md',
  'docs/guides/redis-compatibility.md',
  'docs/guides/data-types.md',
  'docs/guides/scripting.md',
];

let folder: string;
let cluster: Child;

beforeAll(takeDefaultPorts);

/** Runs the first block of the README in an empty folder. The other commands are for a second terminal. */
async function startQuickstart(): Promise<() => Promise<void>> {
  folder = mkdtempSync(join(tmpdir(), 'dcache-typed-'));
  mkdirSync(join(folder, 'node_modules/@types'), { recursive: true });
  symlinkSync(ROOT, join(folder, 'node_modules/dcache'));
  mkdirSync(join(folder, 'node_modules/.bin'));
  symlinkSync(join(ROOT, 'bin/dcache'), join(folder, 'node_modules/.bin/dcache'));
  for (const name of ['ioredis', 'keyv', 'cache-manager', '@types/node']) {
    symlinkSync(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));
  }
  cluster = new Child('npm run quickstart', [join(ROOT, 'bin/quickstart.mjs')], { cwd: folder });
  await cluster.waitForOutput('Ctrl-C stops all nodes');
  return async () => {
    cluster.signal('SIGTERM');
    await cluster.exited;
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  };
}

const PIDS = /(?<=kill -9 )[\d ]+\d/;
const ASSIGNMENT = /^\w+=/;

/** @param assignments earlier lines that set shell variables */
async function runCommand(command: string, assignments: readonly string[]): Promise<Child> {
  const typed = command.replace(PIDS, PIDS.exec(cluster.output)?.[0] ?? '').replace(/; sleep \d+$/, '');
  // With FAKETTY redis-cli shows what a terminal would get.
  const script = [...assignments, 'export FAKETTY=1', typed].join('\n');
  const env = { PATH: [join(ROOT, 'node_modules/.bin'), process.env.PATH].join(delimiter) };
  const child = new Child(command, ['-c', script], { cwd: folder, program: '/bin/sh', env });
  await child.exited;
  return child;
}

/** Types the commands of one block. Where a reader sleeps after a kill, the test repeats the following commands until they succeed. */
async function typeCommands(commands: readonly ShellCommand[]): Promise<void> {
  const assignments: string[] = [];
  let isFailingOver = false;
  for (const { command, output } of commands) {
    if (ASSIGNMENT.test(command)) {
      assignments.push(command);
      continue;
    }
    let child: Child | undefined;
    const succeeds = async (): Promise<boolean> => {
      child = await runCommand(command, assignments);
      return (await child.exited).exitCode === 0 && (output === undefined || child.output.trimEnd() === output);
    };
    if (isFailingOver) await until(`${command} succeeds`, succeeds, { onFailure: () => child?.tail ?? '' });
    else expect(await succeeds(), child?.tail).toBe(true);
    isFailingOver ||= /; sleep \d+$/.test(command);
  }
}

async function runProgram(name: string): Promise<void> {
  // Such programs keep a connection open, so they run until they are stopped.
  const code = `await import('./${name}'); process.exit();`;
  const child = new Child(name, ['--input-type=module', '--eval', code], { cwd: folder });
  expect(await child.exited, child.tail).toMatchObject({ exitCode: 0 });
  expect(child.output).toBe('');
}

function compileErrorsIn(path: string): string[] {
  const options = { module: ts.ModuleKind.NodeNext, target: ts.ScriptTarget.ES2022, strict: true, skipLibCheck: true };
  const program = ts.createProgram([path], {
    ...options,
    types: ['node'],
    typeRoots: [join(folder, 'node_modules/@types')],
  });
  program.emit();
  return ts.getPreEmitDiagnostics(program).map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'));
}

describe.each(PAGES)('%s', (page) => {
  // Each page gets its own cluster, because the README kills nodes.
  beforeAll(startQuickstart);

  // The block that kills nodes runs last, so that the others must succeed at their first attempt on a healthy cluster.
  const killsNodes = ({ text }: { readonly text: string }): number => Number(text.includes('kill -9'));
  const blocks = blocksOf(page).toSorted((a, b) => killsNodes(a) - killsNodes(b));

  test.for(blocks.map((block, i) => ({ ...block, i, first: block.text.split('\n', 1)[0] })))(
    '$first ...',
    async ({ language, text, i }, { skip }) => {
      if (language !== 'sh') {
        const name = `${page.replaceAll(/\W/g, '-')}-${i}`;
        const path = join(folder, `${name}.${language === 'ts' ? 'mts' : 'mjs'}`);
        writeFileSync(path, text);
        if (language === 'ts') expect(compileErrorsIn(path)).toEqual([]);
        return runProgram(`${name}.mjs`);
      }
      const commands = commandsIn(text).filter(({ command }) => command !== 'npm run quickstart');
      for (const { command } of commands.filter((typed) => !ASSIGNMENT.test(typed.command))) {
        const [program = ''] = command.split(' ');
        if (spawnSync('sh', ['-c', `command -v ${program}`]).status !== 0) skip(`needs ${program}`);
      }
      await typeCommands(commands);
    },
  );
});

describe('the quickstart', () => {
  beforeAll(startQuickstart);
  const blocks = blocksOf('README.md');

  test('prints the commands that the README shows', () => {
    const transcript = blocks.find(({ text }) => text.includes('kill -9'))?.text ?? '';
    const [, printed = ''] = /In a second terminal:\n\n([^]*?)\n\n/.exec(cluster.stdout) ?? [];
    expect(printed.match(/(?<=^ {4})[^#].*/gm)?.map((command) => command.replace(PIDS, 'PIDS'))).toEqual(
      commandsIn(transcript).map(({ command }) => command.replace(PIDS, 'PIDS')),
    );
  });

  test("the README's first client keeps working when its master is killed", async () => {
    const example = blocks.find(({ language }) => language === 'js')?.text.replace('await cache.quit();', '') ?? '';
    // The example keeps ioredis' default of 20 retries for a command, which a slow machine may use up.
    const rest = `
      const { once } = await import('node:events');
      const signalled = once(process, 'SIGUSR2');
      console.log('connected to', cache.stream.remotePort, 'and waiting');
      await signalled;
      while ((await cache.set('after', 'failover').catch(() => undefined)) !== 'OK');
      // The key's partition may still be failing over.
      const read = () => cache.get('session:42').catch((error) => (/^LOADING TRYAGAIN/.test(error.message) ? read() : Promise.reject(error)));
      console.log('read', await read());
      process.exit();`;
    const client = new Child('the example', ['--input-type=module', '--eval', example + rest], { cwd: folder });
    try {
      await client.waitForOutput('and waiting');
      const [, port] = /connected to (\d+)/.exec(client.stdout) ?? [];
      const { nodes } = await fetchClusterReport(defaultNode(1).clientListen, MAX_WAIT_MS, clientDialer({}));
      const master = nodes.find(({ redisAddress }) => redisAddress === `127.0.0.1:${port}`);
      process.kill(master?.pid ?? expect.fail(`no node has port ${port}`), 'SIGKILL');
      await cluster.waitForOutput(`${master?.nodeId} was killed by SIGKILL`);
      client.signal('SIGUSR2');
      await client.waitForOutput('read {"user":7}');
    } finally {
      await client.kill();
    }
  });
});
