/** Stands in for `node start`. With `--hangs-on-stop` it never stops. */
import { writeSync } from 'node:fs';

const has = (flag) => process.argv.includes(flag);
if (has('--hangs-on-start')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
// One heartbeat suffices, because the test's clock is virtual.
writeSync(Number(process.env.SUPERVISOR_HEARTBEAT_FD), '.');
process.on('disconnect', () => has('--hangs-on-stop') || process.exit(0));
process.on('message', () => process.send({ type: 'readiness', problem: '' }));
setInterval(() => undefined, 1_000);
