/** Defines the public exports of `import ... from 'dcache'`. */
export * from './client/index.js';
export { startNode } from './node/embedded-node.js';
export type { StartedNode } from './node/start-node.js';
export type { NodeOptions } from './node/config/node-options.js';
export type { NodeListener } from './node/node-listener.js';
