/**
 * A Vitest setup file that fails a test if a node has contained an error that was not planted. Nodes in this process
 * report that at once, and child.ts reads the log of a process when it ends.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { afterAll, afterEach } from 'vitest';

const CHANNEL = 'dcache:internal-error';
const unplanted: unknown[] = [];

function onError(message: unknown): void {
  const { error } = message as { readonly error: unknown };
  if (!(error instanceof Error && error.name === 'PlantedBug')) unplanted.push(error);
}

function check(): void {
  const errors = unplanted.splice(0);
  if (errors.length > 0) throw new Error(`${errors.length} internal errors were contained`, { cause: errors[0] });
}

subscribe(CHANNEL, onError);
afterEach(check);
afterAll(() => {
  unsubscribe(CHANNEL, onError);
  check();
});
