/**
 * Runs three ecc nodes on one main thread, and prints as JSON what that thread does per byte of a large value.
 *
 *     node byte-costs.mjs DATA-FOLDER
 */
import { randomBytes } from 'node:crypto';
import { connect } from 'node:net';
import { count, countChecksums, totals } from './byte-counters.mjs';
import { encode, startCluster } from './costs-cluster.mjs';

const KIB = 1024;
const SIZES_KIB = [16, 128, 2048];
/** A round spans several segments, so that it includes their seals. */
const ROUND_KIB = 1024;
/** The buffer pools grow until cleaning has begun, which takes several overwrites of any size. */
const WARM_UP = { rounds: 2, requests: 12 };
const MEASURED = { rounds: 5, requests: 15 };
const MEDIAN = 0.5;

Object.assign(totals, { allocated: 0, sent: 0 });

/** Returns a function that sends a request and awaits a reply of a known length, without allocating a buffer. */
function openClient(port) {
  let onRead;
  const onread = { buffer: Buffer.alloc(64 * KIB), callback: (bytes, buffer) => onRead(bytes, buffer) };
  const socket = connect({ port, host: '127.0.0.1', noDelay: true, onread });
  return (request, replyBytes) =>
    new Promise((resolve, reject) => {
      let received = 0;
      onRead = (bytes, buffer) => {
        if (received === 0 && buffer[0] === '-'.charCodeAt(0)) reject(new Error(buffer.toString('latin1', 0, bytes)));
        if ((received += bytes) >= replyBytes) resolve();
      };
      socket.write(request);
    });
}

/**
 * Returns each total per byte.
 * @param quantile Selects among the sorted rounds. Allocations always use the median.
 */
async function measure(kib, quantile, send) {
  const requests = Math.ceil(ROUND_KIB / kib);
  const roundsFor = (min) => Math.max(min.rounds, Math.ceil(min.requests / requests));
  const rounds = [];
  for (let round = -roundsFor(WARM_UP); round < roundsFor(MEASURED); round++) {
    for (const name of Object.keys(totals)) totals[name] = 0;
    for (let i = 0; i < requests; i++) {
      const before = process.memoryUsage().arrayBuffers;
      await send();
      // A collection hides the allocations of at most this request.
      totals.allocated += Math.max(0, process.memoryUsage().arrayBuffers - before);
    }
    if (round >= 0) rounds.push({ ...totals });
  }
  const totalOf = (name) =>
    rounds.map((round) => round[name]).sort((a, b) => a - b)[
      Math.floor(rounds.length * (name === 'allocated' ? MEDIAN : quantile))
    ];
  const perByte = (name) => Number((totalOf(name) / (requests * kib * KIB)).toFixed(2));
  return Object.fromEntries(Object.keys(totals).map((name) => [name, perByte(name)]));
}

const dist = new URL('../../dist', import.meta.url).href;
const { socket, tags } = await startCluster(process.argv[2], dist);
await countChecksums(dist);
const { Link } = await import(`${dist}/net/link/link.js`);
count('sent', Link.prototype, 'send', (frame) => frame.length);
const ask = openClient(socket.remotePort);
const costs = {};
for (const kib of SIZES_KIB) {
  const value = randomBytes(kib * KIB).toString('latin1');
  const replyBytes = `$${value.length}\r\n\r\n`.length + value.length;
  for (const [where, tag] of [
    ['local', tags.local],
    ['forwarded', tags.forwarded],
  ]) {
    const [set, get] = [
      ['SET', tag, value],
      ['GET', tag],
    ].map((words) => Buffer.from(encode(words), 'latin1'));
    // Cleaning belongs to the cost of writes, and may go on during the first reads.
    if (where === 'local') await ask(set, '+OK\r\n'.length);
    else costs[`${where} SET of ${kib} KiB`] = await measure(kib, MEDIAN, () => ask(set, '+OK\r\n'.length));
    costs[`${where} GET of ${kib} KiB`] = await measure(kib, 0, () => ask(get, replyBytes));
  }
}
process.stdout.write(JSON.stringify(costs), () => process.exit(0));
