/** Runs child processes for the tools. */
import { spawn } from 'node:child_process';
import { constants } from 'node:os';
import { join } from 'node:path';
import { ROOT } from './files.mjs';

/** An error that the developer has to fix. Only its message is shown, without a stack. */
export class ToolError extends Error {
  /** @param {string} message what is wrong and what to do @param {number} exitCode */
  constructor(message, exitCode = 1) {
    super(message);
    this.exitCode = exitCode;
  }
}

/** One line on stderr, so that stdout stays clean for the command that is being prepared. */
export function say(line) {
  process.stderr.write(`${line}\n`);
}

/**
 * `command` and `args` of an installed tool, started through this Node: `.bin` shims differ between systems.
 * @returns {[string, ...string[]]}
 */
export function installedTool(script, ...args) {
  return [process.execPath, join(ROOT, 'node_modules', script), ...args];
}

const cannotStart = (command, error) => new ToolError(`${command} cannot be started: ${error.message}`, 127);

/** The exit code that a shell would report. */
function shellExitCode(code, signal) {
  return code ?? 128 + (constants.signals[signal] ?? 0);
}

/**
 * Runs a command, by default in the project root, and collects its output.
 * @returns {Promise<{exitCode: number, output: string}>} stdout and stderr, interleaved in order.
 */
export function runCaptured([command, ...args], { env = process.env, cwd = ROOT } = {}) {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] });
    const chunks = [];
    child.stdout.on('data', (chunk) => chunks.push(chunk));
    child.stderr.on('data', (chunk) => chunks.push(chunk));
    child.on('error', (error) => reject(cannotStart(command, error)));
    child.on('close', (code, signal) =>
      resolve({ exitCode: shellExitCode(code, signal), output: Buffer.concat(chunks).toString() }),
    );
  });
}

/**
 * Runs a command in the project root on this terminal. Signals are forwarded to the child, and this process waits for
 * its exit, so that no process is left behind. The option `signal` is an `AbortSignal` that terminates the child.
 * @returns {Promise<number>} Its exit code, or 128 + n if signal n killed it.
 */
export function runAttached([command, ...args], options = {}) {
  const { stdout = 'inherit', shell = false, env = process.env, signal: abortSignal } = options;
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { cwd: ROOT, env, shell, stdio: ['inherit', stdout, 'inherit'] });
    const forward = (signal) => {
      // Ctrl-C reaches the whole foreground group by itself; a second one would cut the child's clean shutdown short.
      if (signal === 'SIGINT' && onTerminal) return;
      child.kill(signal);
    };
    const onTerminal = [process.stdin, process.stdout, process.stderr].some((stream) => stream.isTTY);
    const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'];
    for (const signal of signals) process.on(signal, forward);
    const terminate = () => child.kill();
    abortSignal?.addEventListener('abort', terminate);
    const settle = (finish) => {
      abortSignal?.removeEventListener('abort', terminate);
      for (const signal of signals) process.off(signal, forward);
      finish();
    };
    child.on('error', (error) => settle(() => reject(cannotStart(command, error))));
    child.on('close', (code, signal) => settle(() => resolve(shellExitCode(code, signal))));
  });
}

/** Runs the main function of a tool and turns its result or failure into an exit code. */
export async function runMain(main) {
  try {
    process.exitCode = (await main(process.argv.slice(2))) ?? 0;
  } catch (error) {
    // An argument that parseArgs does not know is a usage error, not a bug.
    const isMistyped = String(error?.code).startsWith('ERR_PARSE_ARGS');
    if (!(error instanceof ToolError || isMistyped)) throw error;
    say(error.message);
    process.exitCode = isMistyped ? 2 : error.exitCode;
  }
}
