/** Describes what an operator should know about the nodes' compression. Pure. */
import type { NodeReport } from '../cluster-report.js';

export function describeCodec(name: string): string {
  return name === 'wasm' ? 'WebAssembly' : name === 'node' ? "Node's own Zstandard" : name;
}

/** Returns one sentence for each fallback codec that is in use. */
export function describeFallbackCodecs(nodes: readonly NodeReport[]): readonly string[] {
  const codecs = new Set(nodes.flatMap(({ compression }) => compression?.codec ?? []));
  codecs.delete('native');
  return [...codecs].map((codec) => {
    const names = nodes.filter(({ compression }) => compression?.codec === codec).map(({ nodeId }) => nodeId);
    return `Compression is slower on ${names.join(', ')}, where ${describeCodec(codec)} replaces the native library.`;
  });
}

export function describeUndecodable(nodes: readonly NodeReport[]): readonly string[] {
  const names = nodes.filter(({ compression }) => (compression?.undecodable ?? 0) > 0).map(({ nodeId }) => nodeId);
  return names.length === 0 ? [] : [`Some stored values could not be decompressed on ${names.join(', ')}.`];
}
