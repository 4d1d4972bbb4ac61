/** Lets tests decide when a computation of getOrSet ends. */
import type { DcacheClient } from '../../src/client/client.js';

/** Begins a computation, and returns the function that ends it with a value. */
export function beginComputation(client: DcacheClient, key: string): Promise<(value: string) => Promise<string>> {
  return new Promise((onBegun, reject) => {
    const result: Promise<string> = client.getOrSet(
      key,
      () => new Promise<string>((resolve) => onBegun((value) => (resolve(value), result))),
    );
    result.catch(reject);
  });
}
