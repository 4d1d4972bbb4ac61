/** comlink ships these types as node-adapter.d.ts, where module resolution does not look for those of a .mjs file. */
declare module 'comlink/dist/esm/node-adapter.mjs' {
  import type { Endpoint } from 'comlink';
  import type { EventEmitter } from 'node:events';
  import type { MessagePort } from 'node:worker_threads';

  export default function nodeEndpoint(port: EventEmitter & Pick<MessagePort, 'postMessage'>): Endpoint;
}
