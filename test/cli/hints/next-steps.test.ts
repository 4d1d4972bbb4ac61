/** Tests the commands that `cluster start` suggests. test/docs/code-blocks.test.ts runs them against a real cluster. */
import { expect, test } from 'vitest';
import { nextSteps, type StartedNode } from '../../../src/cli/hints/next-steps.js';
import { defaultNode } from '../../../src/core/cluster/default-layout.js';

interface Variant {
  readonly nodes?: number;
  readonly toleratedFailures?: number;
  readonly basePort?: number;
  readonly environment?: NodeJS.ProcessEnv;
  readonly changed?: (number: number) => Partial<StartedNode>;
}

function textOf({ nodes = 5, toleratedFailures = 2, basePort = 7100, environment = {}, changed }: Variant): string {
  const started = Array.from({ length: nodes }, (_, i): StartedNode => {
    const { nodeId, redisListen, httpListen, sentinelListen } = defaultNode(i + 1, basePort);
    return {
      nodeId,
      pid: 101 + i,
      redisAddress: redisListen,
      httpAddress: httpListen,
      sentinel: { address: sentinelListen, masterName: 'mymaster' },
      logFile: `${nodeId}.log`,
      ecc: undefined,
      ...changed?.(i + 1),
    };
  });
  return nextSteps({ mode: 'raft', basePort, toleratedFailures, nodes: started }, 'dcache', environment);
}

/** Returns the first block of commands, without its comments. */
function commandsOf(variant: Variant): string[] {
  const [, block = ''] = textOf(variant).split('\n\n');
  return block.match(/(?<=^ {4})[^#].*/gm) ?? [];
}

test('kills the node that took the write, and reads at the master that a surviving Sentinel names', () => {
  expect(commandsOf({})).toEqual([
    'redis-cli -p 7501 set fruit cherry',
    'kill -9 101 105; sleep 2',
    'port=$(redis-cli -p 7702 sentinel get-master-addr-by-name mymaster | tail -1)',
    'redis-cli -p $port get fruit',
  ]);
  expect(textOf({})).toContain('http://127.0.0.1:7402/');
});

test('kills no more nodes than the cluster tolerates', () => {
  expect(commandsOf({ nodes: 3, toleratedFailures: 1 })).toContain('kill -9 101; sleep 2');
  expect(commandsOf({ nodes: 1, toleratedFailures: 0 })).toEqual([
    'redis-cli -p 7501 set fruit cherry',
    'redis-cli -p 7501 get fruit',
  ]);
});

test('passes the base port and the CA to every command', () => {
  const variant = { basePort: 8100, environment: { DCACHE_TLS_CERT: 'n1.pem', DCACHE_TLS_CA: '/tls/ca.pem' } };
  expect(commandsOf(variant).slice(2)).toEqual([
    'port=$(redis-cli --tls --cacert /tls/ca.pem -p 8702 sentinel get-master-addr-by-name mymaster | tail -1)',
    'redis-cli --tls --cacert /tls/ca.pem -p $port get fruit',
  ]);
  expect(textOf(variant)).toContain('dcache cluster status --base-port 8100 --tls-ca /tls/ca.pem\n');
});

test('skips ports that were taken', () => {
  const changed = (number: number): Partial<StartedNode> =>
    number === 1 ? { redisAddress: '', sentinel: undefined } : {};
  expect(commandsOf({ changed }).slice(0, 3)).toEqual([
    'redis-cli -p 7502 set fruit cherry',
    'kill -9 102 105; sleep 2',
    'port=$(redis-cli -p 7703 sentinel get-master-addr-by-name mymaster | tail -1)',
  ]);
});

test('reads from a surviving node if the Sentinel ports are off', () => {
  expect(commandsOf({ changed: () => ({ sentinel: undefined }) })).toEqual([
    'redis-cli -p 7501 set fruit cherry',
    'kill -9 101 105',
    'redis-cli -p 7502 get fruit',
  ]);
});

test('uses dcache kv if the Redis ports are off', () => {
  expect(commandsOf({ changed: () => ({ redisAddress: '' }) })).toEqual([
    'dcache kv set fruit cherry',
    'kill -9 105 104',
    'dcache kv get fruit',
  ]);
});
