/** Directs partial partitions, in which every node still reaches the Raft leader (docs/internals/replication.md, I66). */
import { fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { partitionNumber, slotOf } from '../../../src/base/slots.js';
import type { SimNode } from '../node.js';
import type { EccParameters } from '../scenario/ecc-parameters.js';
import type { Parameters } from '../scenario/parameters.js';
import { faultFreeEcc, ECC } from './calm-parameters.js';
import { type Director, processOf, type Scenario, setOf } from './director.js';

const LINK_TIMEOUT_MS = 700;
const KEYS = Array.from({ length: 60 }, (_, i) => `link:${i}`);

type Link = readonly [SimNode | undefined, SimNode | undefined];

function cluster(
  nodes: number,
  code: EccParameters['code'],
  links: Partial<EccParameters['dataLinks']> = {},
): Parameters {
  const timings = { ...ECC.timings, linkTimeoutMs: LINK_TIMEOUT_MS };
  // As in a real node, Appends time out before the connection does.
  const dataLinks = { ...ECC.dataLinks, minBreakMs: 2 * LINK_TIMEOUT_MS, maxBreakMs: 2 * LINK_TIMEOUT_MS, ...links };
  return { ...faultFreeEcc({ code, timings, dataLinks }), nodes };
}

/** Returns the number of keys that cannot be written at the node. */
async function failedWrites(sim: Director, node: SimNode): Promise<number> {
  const replies = await Promise.all(KEYS.map((key) => sim.ask(node, setOf(key, node.host))));
  return replies.filter((reply) => reply instanceof DcacheError).length;
}

function partition(linksOf: (followers: readonly SimNode[]) => readonly Link[], victims: number, isBusy: boolean) {
  return async (sim: Director): Promise<void> => {
    const { nodes, network, unreachable } = sim.world;
    const links = linksOf(nodes.filter((node) => node !== sim.leader));
    for (const [from, to] of links) network.cut(from?.host ?? '', to?.host ?? '');
    for (const node of nodes) processOf(node).transport.breakSilent();
    const writes = isBusy ? nodes.map((node) => failedWrites(sim, node)) : [];
    const isOut = ({ host }: SimNode): boolean =>
      sim.ecc.map.groups.every(({ inSync, joining }) => ![...inSync, ...joining].some(({ nodeId }) => nodeId === host));
    const isNotified = ({ host }: SimNode): boolean => (unreachable.get(host) ?? []).length > 0;
    await sim.until('I66: one end of each link leaves all groups', () => nodes.filter(isOut).length === victims);
    await sim.until('I66: those ends are notified', () => nodes.every((node) => isOut(node) === isNotified(node)));
    await Promise.all(writes);

    const { map } = sim.ecc;
    for (const node of nodes.filter((each) => !isNotified(each)))
      sim.expect('I66: every other node serves every key', await failedWrites(sim, node), 0);
    await sim.pass(6 * LINK_TIMEOUT_MS);
    const epochs = ({ groups }: typeof map): unknown => groups.map(({ epoch, joining }) => [epoch, joining.length]);
    sim.expect('I66: nothing changes while the links stay broken', epochs(sim.ecc.map), epochs(map));
    sim.expect('I66: the notice stays', nodes.filter(isNotified).length, victims);

    for (const [from, to] of links) network.restore(from?.host ?? '', to?.host ?? '');
    await sim.untilHealthy();
    await sim.until('I66: the notice is cleared when the partition heals', () => !nodes.some(isNotified));
  };
}

/** One write reveals one of a node's two broken links. Removing its other end would leave no way out. */
async function oneBusyLink(sim: Director): Promise<void> {
  const { nodes } = sim.world;
  const [group] = sim.ecc.map.groups;
  const faulty = nodes.find(({ host }) => host === group?.holders[0]) ?? sim.leader;
  const { length: groups } = sim.ecc.map.groups;
  const isInPartition = (key: string): boolean => partitionNumber(slotOf(fromLatin1(key)), groups * SMALL.k) === 0;
  for (const { host } of nodes) sim.ecc.net.cut(faulty.host, host);
  await sim.ask(faulty, setOf(KEYS.find(isInPartition) ?? '', 'value'));
  for (const node of nodes.filter((each) => each !== faulty))
    await sim.until('I66: the others serve every key', async () => (await failedWrites(sim, node)) === 0);
  sim.ecc.net.heal();
}

const SMALL = { k: 2, m: 1 };

export const LINK_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'two followers lose their link during writes': [
    cluster(3, SMALL),
    partition(
      ([a, b]) => [
        [a, b],
        [b, a],
      ],
      1,
      true,
    ),
  ],
  'the links of a new cluster connect slowly': [
    // A round trip is within the link timeout, but not together with a handshake.
    cluster(3, SMALL, { minDelayMs: 250, maxDelayMs: 250 }),
    async (sim) => {
      await sim.pass(2 * LINK_TIMEOUT_MS);
      const epochs = sim.ecc.map.groups.map(({ epoch }) => epoch);
      sim.expect('I66 e: no node is removed', epochs, [1, 1, 1]);
    },
  ],
  'two idle followers lose one direction of their link': [cluster(3, SMALL), partition(([a, b]) => [[a, b]], 1, false)],
  'a node loses all its data links, of which one is busy': [cluster(3, SMALL), oneBusyLink],
  'one follower loses its links to two others': [
    cluster(5, ECC.code),
    partition(
      ([a, b, c]) => [
        [a, b],
        [a, c],
      ],
      1,
      true,
    ),
  ],
  'four followers lose a ring of links': [
    cluster(5, ECC.code),
    partition(
      ([a, b, c, d]) => [
        [a, b],
        [b, c],
        [c, d],
        [d, a],
      ],
      2,
      true,
    ),
  ],
  'two nodes that share no group lose their link': [
    cluster(7, SMALL),
    partition(
      (followers) => [
        [followers[0], followers[3]],
        [followers[3], followers[0]],
      ],
      1,
      false,
    ),
  ],
};
