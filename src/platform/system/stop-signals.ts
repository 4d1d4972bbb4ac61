/**
 * The single place where commands receive SIGINT, SIGTERM and SIGHUP.
 *
 * Signals that arrive within a second count as one. A single Ctrl-C or `kill` often arrives twice: once by way of the
 * process group, and once forwarded by a wrapper such as npx, timeout or sudo. Only a later signal forces the exit.
 */
import { constants } from 'node:os';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import { STOP_SIGNALS } from './terminal.js';

const DUPLICATE_WINDOW_MS = 1_000;

export interface StopHandler {
  /** Called for the first signal. */
  onStop(signal: NodeJS.Signals): void;
  /** Called for a later signal. By default that terminates the process. */
  onForce?(signal: NodeJS.Signals): void;
}

/** The registered handlers. Signals go to the last one. */
const registrations: { readonly handler: StopHandler; isStopping: boolean }[] = [];
const cleanups = new Set<() => void>();
const exitTasks = new Set<() => Promise<unknown>>();
let isListening = false;
let ignoresDuplicates = false;

/** Sends stop signals to `handler` until the returned function is called. */
export function handleStopSignals(handler: StopHandler): () => void {
  const registration = { handler, isStopping: false };
  registrations.push(registration);
  updateListeners();
  return () => {
    if (registrations.includes(registration)) registrations.splice(registrations.indexOf(registration), 1);
    updateListeners();
  };
}

/** Works like `handleStopSignals`, for a command that reacts only to Ctrl-C. Other signals terminate it. */
export function handleInterrupt(onInterrupt: () => void): () => void {
  return handleStopSignals({ onStop: (signal) => (signal === 'SIGINT' ? onInterrupt() : exitBySignal(signal)) });
}

/** Runs `cleanup` if the process exits, or a stop signal terminates it, before the returned function is called. */
export function cleanUpOnExit(cleanup: () => void): () => void {
  cleanups.add(cleanup);
  updateListeners();
  return () => {
    cleanups.delete(cleanup);
    updateListeners();
  };
}

/**
 * Lets `task` finish if a stop signal terminates the process before the returned function is called. A further signal
 * does not wait for it.
 */
export function finishBeforeSignalExit(task: () => Promise<unknown>): () => void {
  exitTasks.add(task);
  updateListeners();
  return () => {
    exitTasks.delete(task);
    updateListeners();
  };
}

/**
 * Terminates the process as the signal's default action does. `process.exit` would first stop the control thread, and
 * wait for it forever if that thread is inside a log transaction.
 */
export function exitBySignal(signal: NodeJS.Signals): void {
  if (exitTasks.size > 0) {
    const tasks = [...exitTasks].map((task) => task());
    exitTasks.clear();
    return detach(Promise.allSettled(tasks), rethrow, () => exitBySignal(signal));
  }
  // The first process of a container is immune to default actions.
  if (process.pid === 1) process.exit(128 + constants.signals[signal]);
  runCleanups();
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
}

function runCleanups(): void {
  for (const cleanup of cleanups) cleanup();
}

function onSignal(signal: NodeJS.Signals): void {
  if (ignoresDuplicates) return;
  ignoreDuplicates();
  const registration = registrations.at(-1);
  if (registration === undefined) return exitBySignal(signal);
  const { handler, isStopping } = registration;
  registration.isStopping = true;
  if (!isStopping) handler.onStop(signal);
  else if (handler.onForce === undefined) exitBySignal(signal);
  else handler.onForce(signal);
}

function ignoreDuplicates(): void {
  ignoresDuplicates = true;
  const resumeListening = (): void => {
    ignoresDuplicates = false;
    updateListeners();
  };
  // An immediate runs after pending signals are delivered, so a duplicate is also ignored if the event loop was blocked meanwhile.
  setTimeout(() => setImmediate(resumeListening), DUPLICATE_WINDOW_MS).unref();
}

/** The listeners outlast the last handler by the rest of the second, so that a duplicate does not kill a command that is finishing. */
function updateListeners(): void {
  const isNeeded = registrations.length > 0 || cleanups.size > 0 || exitTasks.size > 0 || ignoresDuplicates;
  if (isNeeded === isListening) return;
  isListening = isNeeded;
  if (isNeeded) process.on('exit', runCleanups);
  else process.off('exit', runCleanups);
  for (const signal of STOP_SIGNALS) {
    if (isNeeded) process.on(signal, onSignal);
    else process.off(signal, onSignal);
  }
}
