import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../src/node/embedded-node.js';

test('a node refuses to start under Bun, which it would abort', async () => {
  process.versions['bun'] = '1.5.0';
  onTestFinished(() => void delete process.versions['bun']);
  await expect(startNode({ mode: 'raft', nodes: 1 })).rejects.toThrow('a node needs Node.js');
});
