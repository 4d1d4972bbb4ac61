/**
 * Runs three ecc nodes and all stages of a backup on one thread, and prints as JSON what they do per byte of the values.
 *
 *     node backup-costs.mjs DATA-FOLDER VALUE-BYTES
 */
import { randomBytes } from 'node:crypto';
import { Redis } from 'ioredis';
import { count, countChecksums, totals } from './byte-counters.mjs';
import { startCluster } from './costs-cluster.mjs';

const DATA_BYTES = 12 * 1024 * 1024;
const VALUE_BYTES = Number(process.argv[3]);

const dist = new URL('../../dist', import.meta.url).href;
const folder = process.argv[2];
const { socket, endpoint } = await startCluster(folder, dist);
const { OmissionReport } = await import(`${dist}/base/omission-report.js`);
const { ChunkReceiver, ChunkSender } = await import(`${dist}/node/backup/chunk-channel.js`);
const { SpoolFile } = await import(`${dist}/platform/disk/spool-file.js`);
const { convertShare } = await import(`${dist}/redis/backup/convert-share.js`);
const { SpooledKeys } = await import(`${dist}/redis/backup/spooled-keys.js`);
const { openCapture } = await import(`${dist}/transfer/backup/open-capture.js`);

const keys = Math.floor(DATA_BYTES / VALUE_BYTES);
const redis = new Redis(socket.remotePort, '127.0.0.1', { enableAutoPipelining: true });
await Promise.all(Array.from({ length: keys }, (_, i) => redis.set(`key:${i}`, randomBytes(VALUE_BYTES))));
// A replica applies a write when the next one tells it of the commit, and that work must not count for the backup.
const markers = Array.from({ length: Math.min(keys, 200) }, (_, i) => `{key:${i}}`);
await Promise.all(markers.map((key) => redis.set(key, '')));
await Promise.all(markers.map((key) => redis.del(key)));

Object.assign(totals, { spooled: 0, read: 0, views: 0 });
await countChecksums(dist);
count('spooled', SpoolFile.prototype, 'append', (bytes) => bytes.length);
count('read', SpoolFile.prototype, 'readSync', (target) => target.length);
count('views', Uint8Array.prototype, 'subarray', () => 1);

const costs = {};
async function measure(stage, work) {
  for (const name of Object.keys(totals)) totals[name] = 0;
  const result = await work();
  const share = (name) => Number((totals[name] / (name === 'views' ? keys : DATA_BYTES)).toFixed(2));
  costs[stage] = Object.fromEntries(Object.keys(totals).map((name) => [name, share(name)]));
  return result;
}

const capture = await measure('collection', () =>
  openCapture({ endpoints: endpoint, timeout: '60s' }, { tempDir: folder, onProgress() {} }),
);
await measure('conversion', async () => {
  const receiver = new ChunkReceiver();
  const sender = new ChunkSender(receiver.senderEnd);
  const source = new SpooledKeys(capture.share(0, 1), { spool: capture.spool });
  for (const chunk of convertShare(source, 'redis7', new OmissionReport())) {
    sender.send(chunk);
    await receiver.next();
  }
});
process.stdout.write(JSON.stringify(costs), () => process.exit(0));
