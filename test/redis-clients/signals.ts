/** Tests the commands that monitoring tools send, on a cluster that another file has started. */
import { expect, onTestFinished, test } from 'vitest';
import { RedisSocket } from '../support/redis-socket.js';

export function testSignals(address: () => string): void {
  async function connect(): Promise<RedisSocket> {
    const socket = await RedisSocket.open(address());
    onTestFinished(() => socket.close());
    return socket;
  }

  test('INFO counts the keys with a TTL, and OBJECT invents no statistics', async () => {
    const client = await connect();
    await client.ask('SELECT', '5');
    await client.ask('FLUSHDB');
    for (let i = 0; i < 30; i++) await client.ask('SET', `key${i}`, 'v', ...(i < 20 ? ['EX', '9000'] : []));
    await expect.poll(() => client.ask('INFO', 'keyspace'), { timeout: 60_000 }).toContain('db5:keys=30,expires=20,');
    await client.ask('CONFIG', 'RESETSTAT');
    for (let i = 0; i < 500; i++) await client.ask('STRLEN', 'key1');
    expect(await client.ask('OBJECT', 'FREQ', 'key1')).toMatch(/^-ERR access frequency not tracked; dcache top/);
    expect(await client.ask('OBJECT', 'IDLETIME', 'key1')).toMatch(/^-ERR idle time not tracked; .* GETEX/);
    expect(await client.ask('LATENCY', 'HISTOGRAM', 'strlen')).toMatch(
      /^\*2\r\n\$6\r\nstrlen\r\n.*calls\r\n:500\r\n.*:500\r\n$/s,
    );
    expect(await client.ask('MEMORY', 'STATS')).toMatch(/peak\.allocated\r\n:[1-9]/);
    await client.ask('FLUSHDB');
  });

  test('MONITOR shows commands on one line each, shortened and without passwords', async () => {
    const [monitor, client] = [await connect(), await connect()];
    expect(await monitor.ask('MONITOR')).toBe('+OK\r\n');
    await client.ask('GET', 'a"\r\n\0');
    await client.ask('AUTH', 'secret');
    await client.ask('ECHO', 'x'.repeat(10_000));
    expect(await monitor.reply()).toMatch(/^\+\d+\.\d{6} \[0 127\.0\.0\.1:\d+\] "GET" "a\\"\\r\\n\\x00"\r\n$/);
    expect(await monitor.reply()).toMatch(/\] "auth" "\(redacted\)"\r\n$/);
    expect(await monitor.reply()).toMatch(/x\.\.\. \(5909 more bytes\)"\r\n$/);
  });
}
