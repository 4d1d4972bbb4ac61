/** Tests changes to the registry whose reply is lost with the leader. */
import { expect, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { applyRegistryChange, EMPTY_REGISTRY } from '../../src/core/cluster/membership/registry.js';
import { NodeRegistry } from '../../src/service/node-registry.js';
import { fakeRegistries } from '../support/fake-registries.js';

/** Increments a counter. The first leader applies the `applied` changes and then fails; `refusal` fails the resend. */
async function increment(applied: readonly ('own' | 'other')[], refusal?: DcacheError): Promise<string | undefined> {
  let atLeader = EMPTY_REGISTRY;
  let proposals = 0;
  const node: NodeRegistry = new NodeRegistry({
    propose(change) {
      setImmediate(() => node.onApplied(atLeader));
      if (++proposals === 1) {
        for (const whose of applied) {
          const other = { revision: atLeader.revision, changeId: 'other', entries: [] };
          atLeader = applyRegistryChange(atLeader, whose === 'own' ? change : other);
        }
        return Promise.reject(new DcacheError('OUTCOME_UNKNOWN', 'the leader changed'));
      }
      if (refusal !== undefined) return Promise.reject(refusal);
      const isCurrent = change.revision === atLeader.revision;
      atLeader = applyRegistryChange(atLeader, change);
      return Promise.resolve(isCurrent);
    },
    untilReplicated: () => Promise.resolve(),
  });
  await node.update(() => [['count', String(Number(node.entries.get('count') ?? 0) + 1)]]);
  return node.entries.get('count');
}

test.each([[[]], [['own']], [['other']]] as const)(
  'a change takes effect once after %j was applied',
  async (applied) => {
    expect(await increment(applied)).toBe('1');
  },
);

test('the outcome stays unknown if the node skips the deciding revision', async () => {
  await expect(increment(['own', 'other'])).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});

test('the outcome stays unknown if the resend is refused', async () => {
  const refusal = new DcacheError('NO_LEADER', 'no leader is known');
  await expect(increment(['own'], refusal)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});

test('a cut-off takes effect at a node only when its earlier writes have ended', async () => {
  const [first, second] = fakeRegistries();
  const events: string[] = [];
  second.untilWritesEnd = () => new Promise(setImmediate).then(() => void events.push('writes ended'));
  await first.cutOff();
  await second.untilEffective(1);
  expect(events).toEqual(['writes ended']);
});
