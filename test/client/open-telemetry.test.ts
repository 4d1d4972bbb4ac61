/** Tests the spans of a client with the real OpenTelemetry SDK. */
import { context, SpanKind, SpanStatusCode } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { BasicTracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-base';
import { expect, onTestFinished, test } from 'vitest';
import { traceWithOpenTelemetry } from '../../src/index.js';
import { startStoreNode } from './store-node.js';

test.each([false, true])('requests are children of the active span, with includeKeys: %s', async (includeKeys) => {
  const exporter = new InMemorySpanExporter();
  const tracer = new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).getTracer('shop');
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  onTestFinished(() => context.disable());
  const { node, connect } = await startStoreNode();
  const client = connect();
  const stop = traceWithOpenTelemetry(tracer, { includeKeys });
  await tracer.startActiveSpan('checkout', async (parent) => {
    await client.set('secret key', 'secret value');
    await expect(client.increment('secret key')).rejects.toThrow();
    parent.end();
  });
  stop();
  await client.get('secret key');

  const [set, increment, parent, ...others] = exporter.getFinishedSpans();
  expect([set?.name, increment?.name, parent?.name, others]).toEqual(['set', 'increment', 'checkout', []]);
  expect(set).toMatchObject({ kind: SpanKind.CLIENT, parentSpanContext: { spanId: parent?.spanContext().spanId } });
  expect(set?.attributes).toEqual({
    'db.system.name': 'dcache',
    'db.operation.name': 'set',
    'server.address': '127.0.0.1',
    'server.port': Number(node.address.split(':')[1]),
    ...(includeKeys && { 'db.query.text': 'set secret key' }),
  });
  expect(increment).toMatchObject({
    status: { code: SpanStatusCode.ERROR },
    attributes: { 'error.type': 'INVALID_ARGUMENT' },
  });
});

test('a call is one span, however many requests it takes', async () => {
  const exporter = new InMemorySpanExporter();
  const tracer = new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).getTracer('shop');
  const client = (await startStoreNode()).connect({ defaultTtlMs: 7_000 });
  onTestFinished(traceWithOpenTelemetry(tracer));
  const keys = Array.from({ length: 1_200 }, (_, i) => `k${i}`);
  await client.mset(keys.map((key) => [key, '1']));
  await client.mget(keys, { timeoutMs: 60_000 });
  await client.mdel(keys.slice(0, 3));
  await client.increment('k0');
  await client.getOrSet('k1', async () => (await client.get('k0')) ?? '');
  for await (const _ of client.scan({ pageSize: 500 }));
  for await (const _ of client.keys()) break;
  await client.count({ prefix: 'k' });
  await client.flush({ prefix: 'k' });
  const spans = exporter.getFinishedSpans();
  expect(spans.map(({ name }) => name).join(' ')).toBe('mset mget mdel increment get getOrSet scan scan count flush');
  expect(spans[1]?.attributes['db.operation.batch.size']).toBe(1_200);
});
