/**
 * Runs a producer or worker of a job queue.
 *
 * A program is invoked as `ROLE PORT FILE JOBS PER-SECOND` and appends job numbers to FILE: `add` the acknowledged
 * jobs, `work` the completed ones, and `left` those still on the servers. `add` logs "not added" for each failure, and
 * ends early once FILE.stop exists. `check` succeeds if the program's library is installed. If RECOVER is set, the
 * libraries are tuned to recover quickly from broken connections.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { NodeProcess } from '../../../src/bench/cluster/node-process.js';

export const PROGRAMS = ['bullmq', 'celery', 'rq', 'sidekiq'] as const;
export type Program = (typeof PROGRAMS)[number];

const HERE = join('test', 'nemesis', 'programs');
const PYTHON = process.env['QUEUES_PYTHON'] ?? process.env['PYTHON'] ?? 'python3';
const COMMANDS = {
  bullmq: [process.execPath, join(HERE, 'bullmq.cjs')],
  celery: [PYTHON, join(HERE, 'celery_jobs.py')],
  rq: [PYTHON, join(HERE, 'rq_jobs.py')],
  sidekiq: ['ruby', join(HERE, 'sidekiq_jobs.rb')],
} as const;

export interface JobSettings {
  readonly program: Program;
  readonly port: number;
  readonly jobs: number;
  readonly perSecond: number;
  readonly recovers: boolean;
  readonly folder: string;
}

export function isInstalled(program: Program): boolean {
  const [executable, file] = COMMANDS[program];
  return spawnSync(executable, [file, 'check']).status === 0;
}

export class JobProcess extends NodeProcess {
  private readonly file: string;

  constructor(role: 'add' | 'work' | 'left', name: string, settings: JobSettings) {
    const { program, port, jobs, perSecond, recovers, folder } = settings;
    const file = join(folder, `${name}.jobs`);
    writeFileSync(file, '');
    const command = [...COMMANDS[program], ...[role, port, file, jobs, perSecond].map(String)];
    super(name, command, join(folder, `${name}.log`), { env: { RECOVER: recovers ? '1' : '' } });
    this.file = file;
  }

  /** Returns the job numbers that the process has recorded. */
  jobs(): number[] {
    return readFileSync(this.file, 'utf8').split('\n').slice(0, -1).map(Number);
  }

  failedAdds(): string[] {
    return readFileSync(this.logFile, 'utf8').match(/not added.*/g) ?? [];
  }

  stopAdding(): void {
    writeFileSync(`${this.file}.stop`, '');
  }
}
