/** Moves money between accounts in different partitions. Whatever fails, the balances must add up to zero. */
import type { Redis } from 'ioredis';
import type { Prng } from '../../src/base/prng.js';

const ACCOUNTS = 12;
const TRANSFER_SCRIPT = "redis.call('DECRBY', KEYS[1], ARGV[2]) redis.call('INCRBY', ARGV[1], ARGV[2])";

export class Transfers {
  /** The first balances that did not add up. */
  wrongBalances: readonly number[] | undefined;
  /** The number of acknowledged transfers. */
  done = 0;
  private readonly accounts: readonly string[];
  private readonly prng: Prng;

  constructor(prefix: string, prng: Prng) {
    this.accounts = Array.from({ length: ACCOUNTS }, (_, i) => `${prefix}account ${i}`);
    this.prng = prng;
  }

  /** Makes one transfer, by a script or by MULTI with WATCH, and reads all accounts. */
  async transfer(client: Redis): Promise<void> {
    const { accounts, prng } = this;
    const from = prng.pick(accounts);
    const to = prng.pick(accounts.filter((account) => account !== from));
    const amount = prng.between(1, 100);
    if (prng.chance(1, 2)) {
      await client.eval(TRANSFER_SCRIPT, 1, from, to, amount);
      this.done++;
    } else {
      await client.watch(from, to);
      const [debited = 0, credited = 0] = (await client.mget(from, to)).map(Number);
      const writes = [
        ['set', from, debited - amount],
        ['set', to, credited + amount],
      ];
      if ((await client.multi(writes).exec()) !== null) this.done++;
    }
    await this.audit(client);
  }

  /** Succeeds only if no lock or intent is left: it writes to every account, and DBSIZE waits for all intents. */
  async settle(client: Redis): Promise<void> {
    for (const account of this.accounts) await client.incrby(account, 0);
    await client.dbsize();
    await this.audit(client);
  }

  private async audit(client: Redis): Promise<void> {
    const balances = (await client.mget(...this.accounts)).map(Number);
    if (balances.reduce((sum, balance) => sum + balance) !== 0) this.wrongBalances ??= balances;
  }
}
