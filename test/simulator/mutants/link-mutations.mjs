/** Lists the planted bugs in the handling of broken links (docs/internals/replication.md, I66). */

const FILE = 'src/core/cluster/map/link-failures.ts';

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const LINK_MUTATIONS = [
  {
    name: 'each-group-picks-its-victim',
    breaks: 'I66: all groups remove the same end',
    scenario: 'two followers lose their link during writes',
    file: FILE,
    find: 'const [member] = [...victims]',
    put: 'const [member] = [...ends.toReversed(), ...victims]',
  },
  {
    name: 'first-connection-counts-as-late',
    breaks: 'I66 e: the first Append of a new group waits for its link',
    scenario: 'the links of a new cluster connect slowly',
    file: 'src/core/replication/peer-set.ts',
    find: 'sinceMs + FIRST_CONNECTION_MS',
    put: 'sinceMs',
  },
  {
    name: 'victim-stays-where-link-is-unused',
    breaks: 'I66 b: an end without a connection leaves all groups',
    scenario: 'two nodes that share no group lose their link',
    file: FILE,
    find: 'isolated.has(nodeId) || ends.includes(nodeId)',
    put: 'isolated.size >= 0 && ends.includes(nodeId)',
  },
  {
    name: 'idle-links-are-not-watched',
    breaks: 'I66 a: the idle links of a node count too',
    scenario: 'a node loses all its data links, of which one is busy',
    file: 'src/actors/ecc/data-peers.ts',
    find: 'this.links?.isResponsive(id) === true',
    put: 'this.links?.connectedTo(id) !== undefined',
  },
  {
    name: 'isolated-node-rejoins',
    breaks: 'I66 b: it stays out until it is connected again',
    scenario: 'two nodes that share no group lose their link',
    file: 'src/core/cluster/map/map-planner.ts',
    find: '|| isIsolated(map, observed, member.nodeId)',
    put: '|| (isIsolated(map, observed, member.nodeId) && false)',
  },
  {
    name: 'isolated-node-is-not-notified',
    breaks: 'I66 c: it learns that it must send its clients elsewhere',
    scenario: 'two idle followers lose one direction of their link',
    file: 'src/core/cluster/map/node-observer.ts',
    find: 'unreachable: unreachable.get(nodeId) ?? [],',
    put: 'unreachable: unreachable.get(nodeId)?.slice(0, 0) ?? [],',
  },
  {
    name: 'late-reply-without-append',
    breaks: 'I155 c: an Append follows a reply that acknowledges more than the last one has matched',
    scenario: 'an acknowledgement arrives after its connection was replaced',
    file: 'src/core/replication/peers.ts',
    find: 'what a notice commits.\n      this.needsAppend = true;',
    put: '',
  },
];
