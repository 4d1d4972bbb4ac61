/** Reads the commands of an append-only file (AOF) or a replication stream, with their exact offsets. */
import { DcacheError } from '../../base/errors.js';
import { ProtocolError, RequestParser } from '../resp/request-parser.js';

export interface ReplayCommand {
  /** The command's name followed by its arguments. */
  readonly args: readonly Buffer[];
  /** The number of input bytes up to the end of this command. */
  readonly endOffset: number;
}

/**
 * Yields the commands that each chunk completes. Annotations such as `#TS:1700000000` and empty lines are skipped.
 * @param onTruncated Called if the input ends within a command, which is dropped.
 * @throws DcacheError DATA_CORRUPT if the input is malformed.
 */
export async function* readCommands(
  input: AsyncIterable<Buffer>,
  onTruncated?: () => void,
): AsyncGenerator<readonly ReplayCommand[]> {
  const parser = new RequestParser('log');
  let pushed = 0;
  let endOffset = 0;
  for await (const chunk of input) {
    parser.push(chunk);
    pushed += chunk.length;
    const commands: ReplayCommand[] = [];
    try {
      for (let request = parser.next(); request !== undefined; request = parser.next()) {
        endOffset = pushed - parser.unreadBytes;
        commands.push({ args: request.args, endOffset });
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      throw new DcacheError('DATA_CORRUPT', `the commands are damaged after ${endOffset} bytes: ${error.message}`, {
        cause: error,
      });
    }
    if (commands.length > 0) yield commands;
  }
  if (!parser.isBetweenRequests) onTruncated?.();
}
