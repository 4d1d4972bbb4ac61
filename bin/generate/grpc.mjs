/**
 * Generates messages, clients and service definitions from proto/ with buf and ts-proto. It works offline, because it
 * uses the installed plugin and the schemas have no external imports.
 */
import { mkdtempSync, readFileSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join, sep } from 'node:path';
import { ROOT, filesUnder } from '../tooling/files.mjs';
import { ToolError, installedTool, runCaptured } from '../tooling/run.mjs';

export const GENERATED_FOLDER = 'src/net/grpc/generated';

export const protoFiles = () => filesUnder('proto', (path) => path.endsWith('.proto'));

/** Runs buf, offline, with the plugins that are installed here. */
export const buf = (...args) =>
  runCaptured(installedTool('@bufbuild/buf/bin/buf', ...args), {
    // buf finds protoc-gen-ts_proto on the path.
    env: { ...process.env, PATH: `${join(ROOT, 'node_modules/.bin')}${delimiter}${process.env.PATH}` },
  });

/** Fails with buf's own message when a schema breaks a rule of proto/buf.yaml. */
export async function lintProto() {
  if (protoFiles().length === 0) return;
  const { exitCode, output } = await buf('lint', 'proto');
  if (exitCode !== 0) throw new ToolError(`buf lint finds fault with proto/:\n${output}`);
}

/**
 * ts-proto serialises with `Buffer.from(bytes)`, which copies every message again. A freshly encoded message has no
 * other owner, so a view suffices.
 */
function withoutSecondCopy(source, path) {
  const copying = /Buffer\.from\((\w+\.encode\(value\)\.finish\(\))\)/g;
  const result = source.replace(copying, 'viewAsBuffer($1)');
  if (result === source) {
    if (source.includes('makeGenericClientConstructor(')) {
      throw new ToolError(`${path}: ts-proto writes serialisers in a new way; adapt bin/generate/grpc.mjs.`);
    }
    return source;
  }
  const view =
    '\n/** Written by bin/generate/grpc.mjs: hands freshly encoded bytes over without copying them again. */\n' +
    'function viewAsBuffer(bytes: Uint8Array): Buffer {\n' +
    '  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);\n' +
    '}\n';
  return result + view;
}

/** ts-proto turns every 64-bit number into text and back; a BigInt converts by itself, in a third of the time. */
function withoutTextualNumbers(source) {
  return source.replace('globalThis.Number(int64.toString())', 'globalThis.Number(int64)');
}

/** Each decoded message starts from its defaults, and a new empty array costs a call to the allocator. */
function withSharedEmptyBytes(source) {
  const result = source.replaceAll('new Uint8Array(0)', 'NO_BYTES');
  return result === source ? source : `${result}\nconst NO_BYTES = new Uint8Array(0);\n`;
}

/**
 * A client may choose any 64 bits as a request id. Decoding every id as text would slow down all sessions, so only
 * those that no number can hold stay BigInts.
 */
function withWideRequestIds(source, path) {
  if (!path.endsWith('/kv.ts')) return source;
  const result = source.replace(/(message\.id = |message\.grants\.push\()longToNumber\(/g, '$1toRequestId(');
  if (result === source) throw new ToolError(`${path}: ts-proto reads ids in a new way; adapt bin/generate/grpc.mjs.`);
  const convert =
    '\n/** Written by bin/generate/grpc.mjs: an id from 2^53 on is a BigInt, so ids may only be compared and echoed. */\n' +
    'function toRequestId(int64: bigint | string): number {\n' +
    '  const id = globalThis.Number(int64);\n' +
    '  return id <= globalThis.Number.MAX_SAFE_INTEGER ? id : (int64 as unknown as number);\n' +
    '}\n';
  return result + convert;
}

const CHANGES = [withoutSecondCopy, withWideRequestIds, withoutTextualNumbers, withSharedEmptyBytes];

/** @returns {Promise<Map<string, string>>} The contents by path from the project root. */
export async function generateGrpc() {
  const generated = new Map();
  if (protoFiles().length === 0) return generated;
  const folder = mkdtempSync(join(tmpdir(), 'dcache-generate-'));
  try {
    const { exitCode, output } = await buf('generate', 'proto', '--template', 'proto/buf.gen.yaml', '-o', folder);
    if (exitCode !== 0) throw new ToolError(`buf generate failed:\n${output}`);
    for (const name of readdirSync(folder, { recursive: true })) {
      if (!name.endsWith('.ts')) continue;
      const path = name.split(sep).join('/');
      const source = readFileSync(join(folder, name), 'utf8');
      generated.set(
        path,
        CHANGES.reduce((changed, change) => change(changed, path), source),
      );
    }
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  return generated;
}
