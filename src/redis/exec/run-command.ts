/** Runs a command on the route that plan-route.ts chooses. */
import { requestBytes } from '../../protocol/request-sizes.js';
import { withDescribe, isWrite } from '../../protocol/requests.js';
import type { RedisClient, QueuedCommand } from '../client/redis-client.js';
import type { Command } from '../definition/command.js';
import { SingleCommand } from '../executor/single-command.js';
import { SMALL_WRITE_BYTES } from '../ordering/connection-order.js';
import { requestsOf, runDirect, runKeyless } from '../requests/direct-command.js';
import { requestFor } from '../requests/program-request.js';
import type { Reply } from '../resp/replies.js';
import { runBatched } from './command-batch.js';
import { type CallOptions, CommandCall, kindOf, MultiKeyCall } from './command-call.js';
import { commandFailure, type CommandRequest } from './command-request.js';
import { tierOf, isFieldCommand, planRoute, type Route } from './plan-route.js';
import { readNoTouch } from './untouched-read.js';

type Args = readonly Buffer[];
type Running = Reply | Promise<Reply>;

/** Runs a lone command. Returns undefined if it takes the fast path, on which `caller` gets the reply. */
export function startCommand(command: Command, args: Args, caller: CommandRequest): Running | undefined {
  const { client } = caller;
  const route = planRoute(client, command, args, 'lone');
  if (route.type === 'request') return sendRequest(command, args, caller);
  if (route.type === 'single') {
    const request = requestFor(route.keys, new SingleCommand(command, args, client.protocol));
    caller.args = args;
    if (client.requests.trySendProgram(request, kindOf(command), caller)) return undefined;
    caller.args = undefined;
  }
  return follow(route, client, command, args);
}

/** Runs a command that has waited, as in a transaction. A failure becomes an error reply. */
export async function runQueued(client: RedisClient, { command, args }: QueuedCommand): Promise<Reply> {
  try {
    return await follow(planRoute(client, command, args, 'queued'), client, command, args);
  } catch (error) {
    return commandFailure(client, command, error);
  }
}

/** Runs the handler of a command on behalf of its `run`. */
export function runHandler(client: RedisClient, command: Command, args: Args, options?: CallOptions): Running {
  return follow(planRoute(client, command, args, 'handler'), client, command, args, options);
}

function follow(route: Route, client: RedisClient, command: Command, args: Args, options?: CallOptions): Running {
  const { requests } = client;
  const { activity } = client.node.service;
  switch (route.type) {
    case 'connection':
      return command.run!(client, args);
    case 'request':
    case 'direct':
      return (options?.runDirect ?? runDirect)(requests, command, args, activity);
    case 'single':
      return joinBatch(client, command, args, route.keys);
    case 'no-touch':
      return readNoTouch(client, command, args, route.keys);
    case 'keyless':
      return runKeyless(command, args);
    case 'one-step':
    case 'staged': {
      const Call = command.isDirect === true && !isFieldCommand(command) ? MultiKeyCall : CommandCall;
      return runBatched(client, new Call(client, command, args, { type: route.type, keys: route.keys }, options));
    }
  }
}

function sendRequest(command: Command, args: Args, caller: CommandRequest): Running | undefined {
  const { requests } = caller.client;
  const plain = command.fastPath?.requestOf(args);
  if (
    plain &&
    requests.trySendPlain(plain.type === 'get' && plain.ifLarge === undefined ? withDescribe(plain) : plain, caller)
  )
    return undefined;
  const all = requestsOf(command, args);
  const [only] = all;
  if (only === undefined || all.length > 1)
    return runDirect(requests, command, args, caller.client.node.service.activity);
  const request = only.type === 'get' ? withDescribe(only) : only;
  caller.args = args;
  if (requests.trySend(request, caller)) return undefined;
  if (!isWrite(request) || requestBytes(request) > SMALL_WRITE_BYTES) return void requests.ask(request, caller);
  return joinBatch(caller.client, command, args, [request.key]);
}

/** Runs a command of the fast path that has to wait for an earlier one. */
function joinBatch(client: RedisClient, command: Command, args: Args, keys: readonly Uint8Array[]): Running {
  return runBatched(client, new CommandCall(client, command, args, { type: tierOf(client, command, args, 1), keys }));
}
