/** Drives Chromium if it is installed. It is not a dependency of this project. */
import { execFile, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { needs } from './requirements.js';

const BROWSER = ['chromium', 'google-chrome', 'chrome'].find((name) => spawnSync(name, ['--version']).status === 0);
export const NEEDS_BROWSER = needs('Chromium', BROWSER !== undefined);

/** Without these, Chromium contacts its vendor's servers at every start. */
const OFFLINE = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--disable-quic',
  '--no-first-run',
];
const FLAGS = ['--headless', '--no-sandbox', '--disable-gpu', '--hide-scrollbars', ...OFFLINE];

/** Runs it with a profile of its own, and resolves with what it has printed. */
export async function browse(address: string, ...flags: readonly string[]): Promise<string> {
  const profile = mkdtempSync(join(tmpdir(), 'dcache-browser-'));
  try {
    const args = [...FLAGS, `--user-data-dir=${profile}`, ...flags, address];
    const { stdout } = await promisify(execFile)(BROWSER ?? '', args, { maxBuffer: 64 * 1024 * 1024 });
    return stdout;
  } finally {
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** Returns the DOM of the page after that time. */
export function dumpPage(address: string, afterMs: number): Promise<string> {
  return browse(address, `--virtual-time-budget=${afterMs}`, '--dump-dom');
}
