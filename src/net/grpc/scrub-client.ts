/** Implements the client side of the Scrub call. */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { ScrubProgress } from '../../service/scrub-run.js';
import type { Dialer } from '../security/dialer.js';
import { openChannel } from './channel.js';
import { ClusterDefinition } from './generated/dcache/v1/cluster.js';
import { serviceDefinition } from './service-definition.js';
import { fromGrpcError } from './status.js';

const METHODS = serviceDefinition(ClusterDefinition);

/**
 * Makes the node at `address` scrub all its data, without a timeout, and resolves with the result. Rejects with a
 * DcacheError.
 * @param onProgress Called a few times per second.
 */
export async function scrubNode(
  address: string,
  onProgress: (progress: ScrubProgress) => void,
  dialer?: Dialer,
): Promise<ScrubProgress> {
  const client = openChannel(address, LIMITS.maxClientMessageBytes, dialer);
  const { path, requestSerialize, responseDeserialize } = METHODS.scrub;
  try {
    const stream = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, {});
    return await new Promise((resolve, reject) => {
      stream.on('data', ({ done, ...progress }: ReturnType<typeof responseDeserialize>) => {
        onProgress(progress);
        if (done) resolve(progress);
      });
      stream.on('error', (error: unknown) => reject(fromGrpcError(error, address)));
      stream.on('end', () => reject(new DcacheError('UNREACHABLE', `${address} stopped before its scrub completed`)));
    });
  } finally {
    client.close();
  }
}
