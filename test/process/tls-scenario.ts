/** Helpers shared by the integration tests that use certificates. */
import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import type { NodeFlags } from '../support/process-cluster.js';
import type { Scenario } from './harness.js';

/** Returns the flags of a node that presents the certificate of that name. */
export function shows(name: string): NodeFlags {
  return { 'tls-ca': 'tls/ca.pem', 'tls-cert': `tls/${name}.pem`, 'tls-key': `tls/${name}-key.pem` };
}

export async function makeCertificates(scenario: Scenario, ...args: string[]): Promise<void> {
  const made = await scenario.cli(['tls', 'init', ...args]);
  expect(made).toMatchObject({ exitCode: 0, stderr: '' });
  const read = (file: string): Buffer => readFileSync(`${scenario.folder}/tls/${file}.pem`);
  scenario.credentials = { tls: { ca: read('ca'), cert: read('admin'), key: read('admin-key') } };
}
