/** Lets JSON.GET and JSON.SET of a whole document be one request, like GET and SET. */
import { finished, type Paced } from '../../../base/paced.js';
import type { PinnedValue } from '../../../protocol/replies.js';
import type { KeyRequest } from '../../../protocol/requests.js';
import type { KvAnswer } from '../../../service/ask.js';
import { arg, type Command } from '../../definition/command.js';
import { normalizeJson } from '../../json/normalize.js';
import { join } from '../../json/output.js';
import { Scanner } from '../../json/scanner.js';
import { CLOSE_ARRAY, OPEN_ARRAY } from '../../json/syntax.js';
import { joined, stringReply } from '../../resp/large-replies.js';
import { OK, type Reply } from '../../resp/replies.js';
import { asCommandError, setRequest } from './json-call.js';
import { conditionOf } from './json-writes.js';

/** A request is built without a pause, so a larger document takes the general route. */
const MAX_DIRECT_BYTES = 128 * 1024;
/** Validating a byte takes about as long as the store takes for this many. */
const VALIDATION_COST = 16;

const isRoot = (path: Buffer | undefined, sign: '$' | '.'): boolean =>
  path?.length === 1 && path[0] === sign.charCodeAt(0);

function direct(
  command: Command,
  requestOf: (args: readonly Buffer[]) => KeyRequest,
  replyTo: (answer: KvAnswer) => Reply,
): Command {
  return {
    ...command,
    isDirect: true,
    fastPath: { requestOf, replyTo },
    handler(context, args) {
      context.charge?.(VALIDATION_COST * (args[2]?.length ?? 0));
      return replyTo(context.keyspace.ask(requestOf(args)));
    },
  };
}

function* inArray(value: Uint8Array | PinnedValue): Paced<Reply> {
  return yield* join(
    new Scanner(),
    OPEN_ARRAY,
    value instanceof Uint8Array ? value : yield* joined(value),
    CLOSE_ARRAY,
  );
}

function listReply(answer: KvAnswer): Reply {
  if (answer.type !== 'pinned') return answer.type === 'get' ? answer.value && finished(inArray(answer.value)) : null;
  const { value } = answer;
  return {
    type: 'large',
    whole: () => finished(inArray(value)),
    inPieces: () => inArray(value),
    release: () => value.release(),
  };
}

function legacyReply(answer: KvAnswer): Reply {
  return answer.type === 'pinned' ? stringReply(answer.value) : answer.type === 'get' ? answer.value : null;
}

export function withWholeGet(command: Command): Command {
  const requestOf = (args: readonly Buffer[]): KeyRequest => ({
    type: 'get',
    key: arg(args, 0),
    as: 'json',
    pin: true,
  });
  const [legacy, list] = [direct(command, requestOf, legacyReply), direct(command, requestOf, listReply)];
  return {
    ...command,
    variantFor(words) {
      if (words.length !== 3) return words.length === 2 ? legacy : undefined;
      return isRoot(words[2], '$') ? list : isRoot(words[2], '.') ? legacy : undefined;
    },
  };
}

function wholeSetRequest(args: readonly Buffer[]): KeyRequest {
  const condition = conditionOf(args);
  try {
    return setRequest(arg(args, 0), finished(normalizeJson(arg(args, 2))).text, condition);
  } catch (error) {
    throw asCommandError(error);
  }
}

export function withWholeSet(command: Command): Command {
  const whole = direct(command, wholeSetRequest, (answer) => (answer.type === 'set' && answer.applied ? OK : null));
  return {
    ...command,
    variantFor: ({ 2: path, 3: value }) =>
      (isRoot(path, '$') || isRoot(path, '.')) && (value?.length ?? 0) <= MAX_DIRECT_BYTES ? whole : undefined,
  };
}
