/** The worker thread of convert-capture.ts. Piscina starts it; it is never imported. */
import { asDcacheError } from '../../base/errors.js';
import { OmissionReport } from '../../base/omission-report.js';
import { readSpool } from '../../platform/disk/spool-file.js';
import { installKernels } from '../../platform/system/kernels.js';
import { sharedZstandard } from '../../platform/system/zstandard.js';
import { convertShare } from '../../redis/backup/convert-share.js';
import { SpooledKeys } from '../../redis/backup/spooled-keys.js';
import { ChunkSender } from './chunk-channel.js';
import type { ConversionJob } from './convert-capture.js';

installKernels(0);

export default function convert({ share, format, spool, channel }: ConversionJob): void {
  const sender = new ChunkSender(channel);
  const omissions = new OmissionReport();
  const zstandard = sharedZstandard();
  try {
    const source = new SpooledKeys(share, {
      zstandard,
      spool: { readSync: (target, at) => readSpool(spool, target, at) },
    });
    for (const chunk of convertShare(source, format, omissions)) if (!sender.send(chunk)) return;
    sender.end({ type: 'end', omissions: omissions.totals });
  } catch (error) {
    // An error would lose its class on the way.
    const { code, message } = asDcacheError(error);
    sender.end({ type: 'failure', code, message });
  } finally {
    zstandard.freeMemory();
  }
}
