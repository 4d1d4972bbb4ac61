/**
 * Restores files into three ecc nodes on the same thread, and prints as JSON what the command and the nodes do together.
 *
 *     node import-costs.mjs DATA-FOLDER
 */
import { randomBytes } from 'node:crypto';
import { createReadStream, writeFileSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { join } from 'node:path';
import { count, countChecksums, totals } from './byte-counters.mjs';
import { startCluster } from './costs-cluster.mjs';

const FILES = [
  { valueBytes: 4096, keys: 20_000 },
  { valueBytes: 200, keys: 60_000 },
];

const [folder, dist] = [process.argv[2], new URL('../../dist', import.meta.url).href];
// Under a limit, the command first reads the file to estimate whether it fits.
const { endpoint } = await startCluster(folder, dist, { maxMemory: 'off' });
await countChecksums(dist);
const { OmissionReport } = await import(`${dist}/base/omission-report.js`);
const { Requester } = await import(`${dist}/client/requester.js`);
const { EntryWriter } = await import(`${dist}/core/replication/codecs/entry-codec.js`);
const { Link } = await import(`${dist}/net/link/link.js`);
const { RdbWriter } = await import(`${dist}/redis/rdb/rdb-writer.js`);
const { terminalHost } = await import(`${dist}/cli/output/terminal-host.js`);
const { IN_MEMORY } = await import(`${dist}/redis/scratch/scratch.js`);
const { openRedisInput } = await import(`${dist}/transfer/restore/redis-files.js`);
const { restoreFiles } = await import(`${dist}/transfer/restore/restore-files.js`);
Object.assign(totals, { requests: 0, entries: 0, sent: 0 });
count('sent', Link.prototype, 'send', (frame) => frame.length);
count('requests', Requester.prototype, 'execute', () => 1);
count('entries', EntryWriter.prototype, 'finish', () => 1);

const costs = {};
for (const { valueBytes, keys } of FILES) {
  const out = new RdbWriter();
  for (let i = 0; i < keys; i++) out.begin(0, Buffer.from(`${valueBytes}:${i}`)).string(randomBytes(valueBytes));
  const path = join(folder, 'input.rdb');
  writeFileSync(path, Buffer.concat([Buffer.from('REDIS0009'), out.written(), Buffer.of(0xff), Buffer.alloc(8)]));
  for (const name of Object.keys(totals)) totals[name] = 0;
  const { loaded } = await restoreFiles(await openRedisInput(path), {
    connection: { endpoints: endpoint, timeout: '60s' },
    mode: 'merge',
    leftOut: new OmissionReport(),
    allowed: [],
    host: terminalHost(false),
    scratch: IN_MEMORY,
  });
  if (loaded !== keys) throw new Error(`${loaded} of ${keys} keys were loaded`);
  const per = (unit, ...names) => Object.fromEntries(names.map((name) => [name, totals[name] / unit]));
  costs[`${valueBytes} bytes`] = {
    ...per(keys / 1_000, 'requests', 'entries'),
    ...per(keys * valueBytes, 'copied', 'checksummed', 'sent'),
  };
}

// This is the command's own work for each short string, from the file's bytes to a bulk set.
const { RdbReader } = await import(`${dist}/redis/rdb/read-rdb.js`);
const { StringPacker } = await import(`${dist}/transfer/restore/pack-strings.js`);
const session = new Session();
session.connect();
const pacer = { maxBulkBytes: 256 * 1024, sharesReplies: true };
const packer = new StringPacker({ knowsLogs: () => true, logOfSlot: (slot) => slot % 60 }, { pacer });
const chunks = createReadStream(join(folder, 'input.rdb'), { highWaterMark: 256 * 1024 })[Symbol.asyncIterator]();
await session.post('HeapProfiler.startSampling', {
  samplingInterval: 512,
  includeObjectsCollectedByMajorGC: true,
  includeObjectsCollectedByMinorGC: true,
});
let records = 0;
for await (const entries of new RdbReader(IN_MEMORY).readBatches(chunks, packer.tryAdd)) {
  records += entries.length;
  if (packer.isFull) packer.take();
}
const { profile } = await session.post('HeapProfiler.stopSampling');
const bytesIn = ({ callFrame, selfSize, children }, isPacking = false) =>
  children.reduce(
    (sum, child) => sum + bytesIn(child, isPacking || callFrame.url.endsWith('read-rdb.js')),
    isPacking ? selfSize : 0,
  );
const { keys } = FILES.at(-1);
costs['200 bytes'] = {
  ...costs['200 bytes'],
  records: (1_000 * records) / keys,
  allocated: bytesIn(profile.head) / keys,
};
process.stdout.write(JSON.stringify(costs), () => process.exit(0));
