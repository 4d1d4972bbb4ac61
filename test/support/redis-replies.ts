/** Sends commands to a Redis port and decodes the replies. */
import { type RedisSocket, request } from './redis-socket.js';

/** A map is a flat array, and an error is its text with the leading minus sign. */
export type Decoded = null | number | string | readonly Decoded[];

export function decodeReply(reply: string): Decoded {
  let at = 0;
  const next = (): Decoded => {
    const end = reply.indexOf('\r\n', at);
    const [sign, text] = [reply.charAt(at), reply.slice(at + 1, end)];
    const count = Number(text);
    at = end + 2;
    if (sign === ':') return count;
    if (sign === '_' || ('$*'.includes(sign) && count < 0)) return null;
    if ('*~%'.includes(sign)) return Array.from({ length: sign === '%' ? 2 * count : count }, next);
    if (sign !== '$') return sign === '-' ? `-${text}` : text;
    at += count + 2;
    return reply.slice(end + 2, at - 2);
  };
  return next();
}

/** Sends all commands in one write. A string is split at its spaces. */
export async function pipeline(
  socket: RedisSocket,
  commands: readonly (string | readonly string[])[],
): Promise<Decoded[]> {
  socket.send(
    Buffer.concat(commands.map((words) => request(...(typeof words === 'string' ? words.split(' ') : words)))),
  );
  const replies: Decoded[] = [];
  while (replies.length < commands.length) replies.push(decodeReply(await socket.reply()));
  return replies;
}

/** The reply to the last of the commands. */
export async function lastReply(
  socket: RedisSocket,
  ...commands: readonly (string | readonly string[])[]
): Promise<Decoded> {
  return (await pipeline(socket, commands)).at(-1) ?? null;
}

/** All scalars of a reply, in order. */
export function scalarsOf(reply: Decoded): readonly (null | number | string)[] {
  return typeof reply === 'object' && reply !== null ? reply.flatMap(scalarsOf) : [reply];
}
