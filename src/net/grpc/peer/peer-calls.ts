/** Implements the client side of the Raft service's calls. */
import type { Client, ClientWritableStream, requestCallback } from '@grpc/grpc-js';
import type { JoinAnswer } from '../../../actors/control/ports.js';
import type { NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import { RaftDefinition, type MessagesReply, type RaftMessages } from '../generated/dcache/v1/raft.js';
import { serviceDefinition } from '../service-definition.js';
import { callUnary } from '../unary.js';
import { readJoinAnswer, readNodeIdentity } from './peer-messages.js';

const METHODS = serviceDefinition(RaftDefinition);

/** Performs the handshake and returns the identity of the node at that address. Rejects with a DcacheError. */
export async function sendHello(
  client: Client,
  address: string,
  self: NodeIdentity,
  timeoutMs: number,
): Promise<NodeIdentity> {
  const { speaker } = await callUnary(client, METHODS.hello, { speaker: self }, { peer: address, timeoutMs });
  return readNodeIdentity(speaker);
}

/** Requests to join the cluster through that node. Rejects with a DcacheError. */
export async function joinThrough(
  client: Client,
  address: string,
  self: NodeIdentity,
  replaces: boolean,
  timeoutMs: number,
): Promise<JoinAnswer> {
  const request = { speaker: self, replaces };
  return readJoinAnswer(await callUnary(client, METHODS.join, request, { peer: address, timeoutMs }));
}

export function openMessageStream(
  client: Client,
  onEnd: requestCallback<MessagesReply>,
): ClientWritableStream<RaftMessages> {
  const { path, requestSerialize, responseDeserialize } = METHODS.messages;
  return client.makeClientStreamRequest(path, requestSerialize, responseDeserialize, onEnd);
}
