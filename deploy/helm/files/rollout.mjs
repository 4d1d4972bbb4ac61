/**
 * Replaces the outdated pods of a StatefulSet, each only while all others are ready. Kubernetes' own rolling update does
 * not wait for the others if pods start in parallel, as those of a quorum must.
 *
 * Pods are evicted instead of deleted, so the disruption budget also excludes a concurrent drain. The chart passes this
 * file to `node --eval`, so that it works with the image of any release.
 */
import { readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';

/** A pod is evicted once two checks in a row have chosen it, which lets Services learn of the previous one. */
const CHECK_MS = 5_000;
const REQUEST_TIMEOUT_MS = 10_000;

const isReady = (pod) =>
  pod?.metadata.deletionTimestamp === undefined &&
  pod?.status?.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True') === true;
const isStopped = (pod) => !isReady(pod) && !pod.status?.containerStatuses?.some(({ state }) => state?.running);

/** Returns the pod to evict now, if any. `pods` has an entry for each replica, which is undefined if it is missing. */
export function planEviction(pods, revision) {
  const outdated = pods.filter(
    (pod) => pod && !pod.metadata.deletionTimestamp && pod.metadata.labels['controller-revision-hash'] !== revision,
  );
  return (
    outdated.findLast(isStopped) ?? outdated.findLast((pod) => pods.every((other) => other === pod || isReady(other)))
  );
}

async function run({ STATEFUL_SET: name, POD_NAMESPACE: namespace, TOKEN_FILE, ...env }) {
  const host = env.KUBERNETES_SERVICE_HOST.replace(/.*:.*/, '[$&]');
  const podPath = (pod) => `api/v1/namespaces/${namespace}/pods/${pod}`;
  const call = async (path, body) => {
    const response = await fetch(`https://${host}:${env.KUBERNETES_SERVICE_PORT}/${path}`, {
      // The token is rotated.
      headers: { authorization: `Bearer ${readFileSync(TOKEN_FILE, 'utf8')}`, 'content-type': 'application/json' },
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    });
    const reply = await response.json();
    if (!response.ok && response.status !== 404) throw new Error(reply.message);
    return response.ok ? reply : undefined;
  };

  let chosenUid;
  const check = async () => {
    const previousUid = chosenUid;
    chosenUid = undefined;
    const set = await call(`apis/apps/v1/namespaces/${namespace}/statefulsets/${name}`);
    if (set === undefined || set.status.observedGeneration !== set.metadata.generation)
      return 'waiting for the StatefulSet';
    const names = Array.from({ length: set.spec.replicas }, (_, i) => `${name}-${i}`);
    const pods = await Promise.all(names.map((pod) => call(podPath(pod))));
    const next = planEviction(pods, set.status.updateRevision)?.metadata;
    if (next === undefined) {
      const unready = names.filter((_, i) => !isReady(pods[i]));
      return unready.length === 0 ? 'all pods are up to date and ready' : `waiting for ${unready.join(', ')}`;
    }
    chosenUid = next.uid;
    if (next.uid !== previousUid) return `${next.name} is next`;
    const eviction = { metadata: { name: next.name }, deleteOptions: { preconditions: { uid: next.uid } } };
    await call(`${podPath(next.name)}/eviction`, { apiVersion: 'policy/v1', kind: 'Eviction', ...eviction });
    return `evicted ${next.name}`;
  };

  for (let previous; ; await setTimeout(CHECK_MS)) {
    const state = await check().catch((error) => `will try again: ${error.cause?.message ?? error.message}`);
    if (state !== previous) process.stdout.write(`${state}\n`);
    previous = state;
  }
}

if (process.env.STATEFUL_SET !== undefined) await run(process.env);
