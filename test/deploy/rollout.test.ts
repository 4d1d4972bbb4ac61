/** Tests which pod the chart's rollout replaces next. try-chart.sh runs it against a real API server. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { ROOT } from '../docs/pages.js';

const { planEviction } = (await import(pathToFileURL(join(ROOT, 'deploy/helm/files/rollout.mjs')).href)) as {
  readonly planEviction: (pods: readonly (object | undefined)[], revision: string) => object | undefined;
};

/** @param text A revision, and a state unless the pod is ready. */
function podOf(text: string): object | undefined {
  const [revision, state = 'ready'] = text.split(' ');
  if (revision === 'missing') return undefined;
  return {
    metadata: {
      labels: { 'controller-revision-hash': revision },
      ...(state === 'terminating' && { deletionTimestamp: 'now' }),
    },
    status: {
      conditions: [{ type: 'Ready', status: state === 'ready' || state === 'terminating' ? 'True' : 'False' }],
      containerStatuses: [{ state: state === 'crashed' ? { waiting: {} } : { running: {} } }],
    },
  };
}

test.each([
  ['the last outdated pod of a healthy cluster', 'old, old, new', 1],
  ['no pod that is up to date', 'new, new crashed, new', undefined],
  ['no pod while a replaced one resyncs', 'old, old, new resyncing', undefined],
  ['no pod while another is missing', 'missing, old, old', undefined],
  ['no pod while another is stopping', 'old terminating, old, old', undefined],
  ['the one pod that is not ready first', 'old resyncing, old, old', 0],
  ['neither of two running pods that are not ready', 'old resyncing, old resyncing, old', undefined],
  ['a pod whose node is not running, whatever the others do', 'old crashed, old resyncing, new crashed', 0],
])('a rollout replaces %s', (_, states, position) => {
  const pods = states.split(', ').map(podOf);
  expect(planEviction(pods, 'new')).toBe(position === undefined ? undefined : pods[position]);
});
