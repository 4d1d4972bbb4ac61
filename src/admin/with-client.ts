import { DcacheError } from '../base/errors.js';
import { DcacheClient } from '../client/client.js';
import { bufferCodec } from '../client/codec.js';
import { type Connection, parseDuration, splitEndpoints } from './connection.js';
import { credentialsOf } from './credentials.js';
import { portHint } from './port-hint.js';

/** Runs `work` with a client that is always closed afterwards. */
export async function withClient<T>(flags: Connection, work: (client: DcacheClient<Buffer>) => Promise<T>): Promise<T> {
  const client = new DcacheClient({
    codec: bufferCodec,
    ...credentialsOf(flags),
    endpoints: splitEndpoints(flags.endpoints),
    timeoutMs: parseDuration('timeout', flags.timeout),
  });
  try {
    return await work(client);
  } catch (error) {
    const hint =
      error instanceof DcacheError && error.code === 'UNREACHABLE' ? portHint(splitEndpoints(flags.endpoints)) : '';
    throw hint === ''
      ? error
      : new DcacheError('UNREACHABLE', `no node is reachable at ${flags.endpoints}${hint}`, { cause: error });
  } finally {
    await client.close();
  }
}
