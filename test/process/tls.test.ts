/** Tests clusters whose nodes and clients use TLS, through the commands that an operator runs. */
import { Redis } from 'ioredis';
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { expect, test } from 'vitest';
import { runScenario, SCENARIO_TIMEOUT_MS } from './harness.js';
import { makeCertificates, shows } from './tls-scenario.js';
import type { ClusterShape } from '../support/process-cluster.js';

const RAFT: ClusterShape = { mode: 'raft', nodes: 3 };
const ECC: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };

test.each([
  ['raft mode', RAFT],
  ['ecc mode', ECC],
])(
  'in %s, all traffic is encrypted with the certificates from `tls init`',
  { timeout: SCENARIO_TIMEOUT_MS },
  (_, shape) =>
    runScenario(async (scenario) => {
      await makeCertificates(scenario);
      await scenario.plan('n1', 'n2', 'n3');
      await Promise.all(['n1', 'n2', 'n3'].map((id) => scenario.start(id, shows(id))));
      await scenario.untilServing();
      const flags = ['--tls-ca', 'tls/ca.pem'];
      expect(await scenario.cli(['kv', 'set', 'fruit', 'cherry', ...flags])).toMatchObject({ exitCode: 0, stderr: '' });
      expect(await scenario.cli(['cluster', 'status', ...flags])).toMatchObject({ exitCode: 0, stderr: '' });
      const plain = await scenario.cli(['kv', 'get', 'fruit']);
      expect(plain.exitCode).toBe(3);
      expect(plain.stderr).toMatch(/requires TLS/);

      const ca = readFileSync(`${scenario.folder}/tls/ca.pem`);
      const [host = '', port = ''] = scenario.planOf('n2').redis.split(':');
      const redis = new Redis({ host, port: Number(port), tls: { ca }, lazyConnect: true });
      expect(await redis.get('fruit')).toBe('cherry');
      redis.disconnect();
      const status = await new Promise((resolve, reject) => {
        get(`https://${scenario.planOf('n3').http}/healthz`, { ca, agent: false }, ({ statusCode }) =>
          resolve(statusCode),
        ).on('error', reject);
      });
      expect(status).toBe(200);
    }, shape),
);
