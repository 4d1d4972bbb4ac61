/** Sends the same pipelines to a node and to a real Redis, and compares every reply and the final contents. */
import { expect } from 'vitest';
import type { RedisServers } from '../../../src/bench/rivals/redis.js';
import { RedisSocket, request } from '../../support/redis-socket.js';
import { comparableReplies } from './comparable-replies.js';
import type { Words, Workload } from './workload.js';

export async function send(socket: RedisSocket, pipeline: readonly Words[]): Promise<readonly string[]> {
  socket.send(Buffer.concat(pipeline.map((words) => request(...words.map((word) => Buffer.from(word, 'latin1'))))));
  const replies: string[] = [];
  while (replies.length < pipeline.length) replies.push(await socket.reply());
  return replies;
}

export async function compareWorkload(
  address: string,
  server: RedisServers | undefined,
  workload: Pick<Workload, 'setup' | 'finalReads'>,
  pipelines: readonly (readonly Words[])[],
): Promise<void> {
  const reference = await RedisSocket.open(`127.0.0.1:${server?.ports[0]}`);
  const ours = await RedisSocket.open(address);
  try {
    for (const socket of [reference, ours]) {
      expect((await send(socket, workload.setup)).slice(1)).toEqual(['+OK\r\n', '+OK\r\n']);
    }
    for (const pipeline of [...pipelines, workload.finalReads()]) {
      const [actual, expected] = await Promise.all([send(ours, pipeline), send(reference, pipeline)]);
      expect(comparableReplies(pipeline, actual)).toEqual(comparableReplies(pipeline, expected));
    }
  } finally {
    reference.close();
    ours.close();
  }
}
