/** Takes a backup of a simulated cluster with the real collector, into memory. */
import { DcacheError } from '../../src/base/errors.js';
import type { Prng } from '../../src/base/prng.js';
import { SpooledCapture } from '../../src/redis/backup/spooled-capture.js';
import type { CaptureRequest } from '../../src/service/capture-messages.js';
import { type CapturePlan, collectCapture } from '../../src/service/collect-capture.js';
import { ZSTANDARD } from '../support/compression.js';
import { memorySpool } from '../support/memory-spool.js';
import { pause } from './administrator.js';
import { runOn } from './queues/queue-node.js';
import type { SimProcess } from './sim-process.js';
import type { World } from './world.js';

const POLL_MS = 50;

/** @param before Delays a step on its way to a node. */
export async function takeBackup(
  world: World,
  prng: Prng,
  before: (host: string, request: CaptureRequest) => Promise<unknown>,
): Promise<SpooledCapture> {
  const spool = memorySpool();
  const processOf = (host: string | undefined): SimProcess | undefined =>
    world.nodes.find((node) => node.host === host)?.proc;
  const plan = async (): Promise<CapturePlan> => {
    for (; ; await pause(world, POLL_MS)) {
      const { primaries } = world.mode;
      const addresses = [...new Set(primaries)].flatMap((host) => processOf(host)?.host ?? []);
      const clusterId = processOf(addresses[0])?.view?.clusterId;
      if (clusterId !== undefined && addresses.length === new Set(primaries).size)
        return { clusterId, partitionCount: primaries.length, addresses, groupsWithLoss: [] };
    }
  };
  const collected = await collectCapture({
    spool,
    plan,
    connect: (host) => ({
      send: async (request) => {
        await before(host, request);
        const proc = processOf(host);
        const reply = proc && (await runOn(proc.dataThread, () => proc.plane.captures.step(request)));
        if (reply === undefined) throw new DcacheError('UNREACHABLE', `${host} is down`);
        return reply;
      },
      close: () => undefined,
    }),
    sleep: (ms) => pause(world, ms),
    random: () => prng.uint32() / 2 ** 32,
    onProgress: () => undefined,
  });
  return new SpooledCapture(collected, spool, ZSTANDARD, world.parameters.ecc?.layout);
}
