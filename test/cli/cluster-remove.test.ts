/** Tests `dcache cluster remove` against a fake node. */
import { afterEach, expect, test, vi } from 'vitest';
import { DcacheError, type ErrorCode } from '../../src/base/errors.js';
import { NULL_LOGGER } from '../../src/base/log.js';
import ClusterRemove from '../../src/cli/commands/cluster/remove.js';
import { ClientServer } from '../../src/net/grpc/client-server.js';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { newMap } from '../core/cluster/some-maps.js';
import { FakeCache, NO_ADMIN } from '../support/fake-cache.js';
import { clusterOf, transferTo } from './some-reports.js';

const BEFORE = clusterOf(newMap(2, 1));
const WITHOUT_N3: ClusterReport = { ...BEFORE, nodes: BEFORE.nodes.filter(({ nodeId }) => nodeId !== 'n3') };

let close: (() => Promise<void>) | undefined;
afterEach(async () => {
  vi.restoreAllMocks();
  await close?.();
});

interface Answers {
  /** The successive reports. The last one repeats. */
  readonly reports: readonly (ClusterReport | ErrorCode)[];
  /** The outcomes of the successive requests to remove the node. */
  readonly removals: readonly ('done' | ErrorCode)[];
}

/** Returns the command's result and output. */
async function remove(node: string, answers: Answers): Promise<{ readonly result: unknown; readonly output: string }> {
  const [reports, removals] = [[...answers.reports], [...answers.removals]];
  const answer = <T>(given: T | ErrorCode | undefined): Promise<T> =>
    typeof given === 'string' || given === undefined
      ? Promise.reject(new DcacheError((given as ErrorCode | undefined) ?? 'INTERNAL', 'as the test has it'))
      : Promise.resolve(given);
  const admin = {
    ...NO_ADMIN,
    clusterReport: () => answer(reports.length > 1 ? reports.shift() : reports[0]),
    removeNode: () => {
      const next = removals.shift();
      return next === 'done' ? Promise.resolve() : answer<never>(next);
    },
  };
  const { service } = new FakeCache(() => Promise.reject(new Error('not part of this test')));
  const server = new ClientServer(service, admin, NULL_LOGGER);
  close = () => server.close(0);
  const address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`;
  const log = vi.spyOn(ClusterRemove.prototype, 'log').mockReturnValue();
  const result: unknown = await ClusterRemove.run([node, '--endpoints', address], import.meta.url);
  return { result, output: log.mock.calls.flat().join('\n') };
}

test('a node that is gone when its removal is repeated counts as removed', async () => {
  const moving: ClusterReport = {
    ...BEFORE,
    nodes: BEFORE.nodes.map((node) =>
      node.ecc ? { ...node, ecc: { ...node.ecc, transfers: [transferTo(3)] } } : node,
    ),
  };
  expect(
    await remove('n3', {
      reports: [BEFORE, moving, WITHOUT_N3],
      removals: ['DEADLINE_EXCEEDED', 'NOT_A_MEMBER'],
    }),
  ).toMatchObject({
    result: { node: 'n3', removed: true },
    output: expect.stringContaining('n3 is no longer a member') as string,
  });
});

test('the JSON result has the fields of earlier releases, and the forecast', async () => {
  const { result } = await remove('n3', { reports: [BEFORE, WITHOUT_N3], removals: ['done'] });
  const earlier = ['node', 'removed', 'partitionsHandedOver', 'spare', 'placesTakenBy'];
  expect(Object.keys(result ?? {})).toEqual([...earlier, 'before', 'after', 'warnings']);
});

test('a node that is gone after a timed-out removal is not removed again', async () => {
  const answers: Answers = { reports: [BEFORE, WITHOUT_N3], removals: ['DEADLINE_EXCEEDED'] };
  expect(await remove('n3', answers)).toMatchObject({ result: { removed: true } });
});

test('an unknown node is rejected, and so is one whose removal makes no progress', async () => {
  const refused = (node: string, code: ErrorCode): Promise<unknown> =>
    remove(node, { reports: [BEFORE], removals: [code] });
  await expect(refused('n9', 'NOT_A_MEMBER')).rejects.toMatchObject({ code: 'NOT_A_MEMBER' });
  await expect(refused('n3', 'DEADLINE_EXCEEDED')).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
});
