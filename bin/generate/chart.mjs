/** Generates the chart's copy of the alert rules, and deploy/kubernetes.yaml from the chart. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../tooling/files.mjs';
import { ToolError, say } from '../tooling/run.mjs';

const MANIFEST = 'deploy/kubernetes.yaml';
/** A committed manifest must not contain a generated secret. */
const VALUES = 'auth.existingSecret=dcache,image.tag=latest';
const HEADER = `# Generated from deploy/helm by \`npm run generate\`.
# Five nodes in ecc mode, RS(3,2). Create the Secret first: see docs/operations/kubernetes.md#without-helm.
`;

/** Helm is optional unless the variable HELM names it, as in CI. @returns {Map<string, string>} contents by path */
export function renderChartFiles() {
  // A chart cannot read files outside its directory, and npm does not pack symbolic links.
  const alerts = readFileSync(join(ROOT, 'deploy/alerts.yaml'), 'utf8');
  const files = new Map([
    ['deploy/helm/files/alerts.yaml', `# Copied from deploy/alerts.yaml by \`npm run generate\`.\n${alerts}`],
  ]);
  const args = ['template', 'dcache', 'deploy/helm', '--kube-version', '1.34.0', '--set', VALUES];
  const { error, status, stdout, stderr } = spawnSync(process.env.HELM ?? 'helm', args, {
    cwd: ROOT,
    encoding: 'utf8',
  });
  if (error?.code === 'ENOENT' && process.env.HELM === undefined) {
    say(`skipped ${MANIFEST}: helm is not installed`);
    return files;
  }
  if (status !== 0) throw new ToolError(`helm cannot render ${MANIFEST}: ${error?.message ?? stderr.trim()}`);
  // The output must not depend on how a version of Helm spaces its documents.
  return files.set(MANIFEST, HEADER + stdout.replace(/^---\n/, '').replace(/\n{2,}/g, '\n'));
}
