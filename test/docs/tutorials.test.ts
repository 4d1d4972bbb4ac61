/** Follows each tutorial from an empty folder: it saves the files, types the commands, and compares their output. */
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { portsInUse, takeDefaultPorts } from '../process/default-ports.js';
import { needs } from '../support/requirements.js';
import { until } from '../support/until.js';
import { blocksOf, commandsIn, filesUnder, ROOT, type ShellCommand } from './pages.js';
import { matchesTranscript, pidsIn } from './transcripts.js';

const NEEDS_CURL = needs('curl', spawnSync('curl', ['--version']).status === 0);
/** These commands run until they are stopped. */
const SERVER = /dcache (?:cluster|node) start|^node server/;
const STATUS_WAIT_MS = 60_000;

const ENV = {
  // The variables of `npm test` would point the tutorial's npm at this repository.
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(?:DCACHE|npm)_/.test(name))),
  npm_config_offline: 'true',
  npm_config_audit: 'false',
  npm_config_update_notifier: 'false',
  no_proxy: '127.0.0.1',
};

/** One command line in its own process group, which ends when its background jobs have. */
class Terminal {
  output = '';
  readonly exitCode: Promise<number | null>;
  /** Undefined once the command has ended. */
  group: number | undefined;

  constructor(command: string, cwd: string) {
    const script = `exec 2>&1\n${command}\ncode=$?; wait; exit $code`;
    const shell = spawn('sh', ['-c', script], { cwd, env: ENV, detached: true, stdio: ['ignore', 'pipe', 'ignore'] });
    this.group = shell.pid;
    shell.stdout.setEncoding('utf8').on('data', (text: string) => (this.output += text));
    shell.once('exit', () => (this.group = undefined));
    this.exitCode = new Promise((resolve, reject) => shell.once('close', resolve).once('error', reject));
  }

  async close(): Promise<void> {
    if (this.group !== undefined) process.kill(-this.group, 'SIGTERM');
    await this.exitCode;
  }
}

class Reader {
  private readonly parent = mkdtempSync(join(tmpdir(), 'dcache-tutorial-'));
  private folder = this.parent;
  private readonly terminals: Terminal[] = [];
  /** The real process ID for each that the page has shown. */
  private readonly pids = new Map<string, string | undefined>();

  constructor() {
    symlinkSync(ROOT, join(this.parent, 'dcache'));
  }

  save(text: string): void {
    const name = /^\/\/ (\S+)\n/.exec(text)?.[1] ?? expect.fail('a file begins with its name');
    writeFileSync(join(this.folder, name), text);
  }

  async type({ command, output: shown = '...' }: ShellCommand): Promise<void> {
    let terminal = this.open(command);
    const matches = (): boolean => matchesTranscript(shown, terminal.output);
    const onFailure = (): string => `$ ${command}\n${terminal.output}\nThe page shows:\n${shown}`;
    if (SERVER.test(command))
      await until('it has started', () => matches() || terminal.group === undefined, { onFailure });
    else if (command.includes('cluster status')) {
      // A reader repeats it while nodes start or fail over. All other commands must succeed at once.
      const isAsShown = async (): Promise<boolean> => {
        if ((await terminal.exitCode) === 0 && matches()) return true;
        terminal = this.open(command);
        // A failure then shows its complete output.
        await terminal.exitCode;
        return false;
      };
      await until('the status is as shown', isAsShown, { deadlineMs: STATUS_WAIT_MS, onFailure });
    } else expect(await terminal.exitCode, onFailure()).toBe(0);
    expect(matches(), onFailure()).toBe(true);
    pidsIn(shown).forEach((pid, row) => this.pids.set(pid, pidsIn(terminal.output)[row]));
    this.folder = join(this.folder, /&& cd (\w+)$/.exec(command)?.[1] ?? '');
  }

  async cleanUp(): Promise<void> {
    await Promise.all(this.terminals.map((terminal) => terminal.close()));
    await until('the nodes have stopped', async () => (await portsInUse()).length === 0);
    rmSync(this.parent, { recursive: true, force: true, maxRetries: 5 });
  }

  private open(command: string): Terminal {
    const realPid = (pid: string): string => this.pids.get(pid) ?? expect.fail(`no table has shown process ${pid}`);
    const terminal = new Terminal(command.replaceAll(/(?<=^kill .* )\d+/g, realPid), this.folder);
    this.terminals.push(terminal);
    return terminal;
  }
}

beforeAll(takeDefaultPorts);

test.for(filesUnder('docs/tutorials'))('%s works as shown', NEEDS_CURL, async (page, { onTestFinished }) => {
  const reader = new Reader();
  onTestFinished(() => reader.cleanUp());
  for (const { language, text } of blocksOf(page)) {
    if (language === 'js') reader.save(text);
    else for (const command of commandsIn(text)) await reader.type(command);
  }
});
