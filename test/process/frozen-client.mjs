/**
 * Holds connections to each port named in its arguments (host:port, peer and client ports alike). One connection is
 * silent and one has started to send. If HOLD_CA names a CA file, a third is closed in the middle of its handshake. The
 * process then waits to be frozen.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import { setInterval } from 'node:timers';
import { connect as connectTls } from 'node:tls';

const HELLO = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0';
const { HOLD_CA } = process.env;
const tls = HOLD_CA && { ca: readFileSync(HOLD_CA), checkServerIdentity: () => undefined };

async function dial(address, connecting = connect) {
  const [host, port] = address.split(':');
  const socket = connecting({ host, port: Number(port), ...(connecting === connect ? {} : tls) });
  socket.on('error', () => undefined).on('data', () => undefined);
  await Promise.race([once(socket, connecting === connect ? 'connect' : 'secureConnect'), once(socket, 'close')]);
  return socket;
}

async function breakOff(address) {
  const socket = await dial(address);
  const write = (bytes, _, done) => socket.write(bytes, done);
  connectTls({ socket: new Duplex({ read: () => undefined, write }), ...tls }).on('error', () => undefined);
  await once(socket, 'data');
  socket.end();
}

await Promise.all(
  process.argv
    .slice(2)
    .flatMap((address) => [
      dial(address),
      dial(address, tls && connectTls).then((socket) => socket.write(HELLO, 'latin1')),
      tls && breakOff(address),
    ]),
);
console.log('holds them');
setInterval(() => undefined, 1_000);
