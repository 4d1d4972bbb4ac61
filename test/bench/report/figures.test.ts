import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { cpuPerOperation } from '../../../src/bench/report/page/cpu-figure.js';
import { renderFigure } from '../../../src/bench/report/page/figure.js';
import { markup } from '../../../src/bench/report/page/markup.js';
import { renderPage } from '../../../src/bench/report/page/page.js';
import { outagesOf } from '../../../src/bench/report/page/recovery-figure.js';
import { throughputFigure } from '../../../src/bench/report/page/throughput-figure.js';
import { sampleCompare, sampleRun } from './sample-reports.js';

/** Without the script and the style, which are the same for all reports. */
const withoutScript = (page: string): string => page.replace(/<script>.*<\/script>|<style>.*<\/style>/gs, '');

describe('figures of a run', () => {
  it('weight CPU usage by time, and count a node that is down as idle', () => {
    // n1: (0.5 x 1 s + 0.1 x 3 s) / 4 s = 0.2; n2: 0.4 x 2 s / 4 s = 0.2; 1000 answers a second
    const { nodes, driver } = cpuPerOperation(sampleRun());
    expect(nodes).toBeCloseTo(400);
    expect(driver).toBeCloseTo(300);
    expect(cpuPerOperation(sampleRun({ nodes: [] })).nodes).toBeNull();
  });

  it('derive from the events how long each node was unhealthy', () => {
    expect(outagesOf(sampleRun()).map(({ type, nodeId, fromMs, toMs }) => [type, nodeId, fromMs, toMs])).toEqual([
      ['down', 'n2', 1000, 2000],
      ['refilling', 'n2', 2000, 3500],
      ['cut', 'n1', 3000, null],
      ['cut', 'n3', 3000, null],
    ]);
  });
});

describe('the page', () => {
  const page = renderPage([
    { file: 'run.json', report: sampleRun() },
    { file: 'compare.json', report: sampleCompare() },
  ]);

  it('shows the resident memory of a comparison beside the data held', () => {
    expect(page).toContain('<th scope="row">raft</th><td>337.5 MiB</td><td>562.5 MiB</td><td>0.60</td>');
  });

  it('loads nothing, and runs nothing but its own script', () => {
    expect(withoutScript(page)).not.toMatch(
      /<script(?! type="application\/json")|<link(?! rel="icon" href="data:,")|\bon\w+=|https?:/,
    );
    expect(page).not.toMatch(/@import|url\(|<script src/);
    const [, script = ''] = /<script>(.*)<\/script>/s.exec(page) ?? [];
    const hash = createHash('sha256').update(script).digest('base64');
    expect(page).toContain(`default-src 'none'; script-src 'sha256-${hash}'`);
  });

  it('has data for each plot', () => {
    const [, data = '{}'] = /id="charts">(.*?)<\/script>/s.exec(page) ?? [];
    const chartIds = [...page.matchAll(/data-chart="([^"]*)"/g)].map(([, id]) => id);
    expect(Object.keys(JSON.parse(data) as object)).toEqual(chartIds);
    expect(chartIds).toHaveLength(11);
  });

  it('shows figures, ratios, overlaps, and that clients and servers shared the machine', () => {
    for (const words of [
      'Clients and servers shared one machine',
      'A holds 2,000 bytes; its floor is 1,733, 3 full copies would take 3,120',
      'The longest stall was 700 ms',
      '1 is kill n2 at 1.0 s',
      '1.5 s later the cluster was fully redundant again',
      '2 × Model X, 8.0 GiB, linux x64',
      '>overlap<',
      '>0.33<',
    ])
      expect(page).toContain(words);
    const ids = [...withoutScript(page).matchAll(/ id="([^"]*)"/g)].map(([, id]) => id);
    expect(new Set(ids).size).toBe(ids.length);
    expect(withoutScript(page)).not.toMatch(/NaN|Infinity|undefined/);
  });

  it('shows a fault in the row of its displayed time', () => {
    const rowOf = (atMs: number): string | undefined => {
      const faults = [{ type: 'restart' as const, nodes: ['n2'], plannedAtMs: atMs, atMs }];
      const { text } = renderFigure(
        throughputFigure({ letter: 'A', series: 0, file: 'x', report: sampleRun({ faults }) }),
      );
      return /<th scope="row">([^<]*)<\/th>(?:<td>[^<]*<\/td>)*<td>restart n2</.exec(text)?.[1];
    };
    expect([1999, 2000, 2940, 3999].map(rowOf)).toEqual(['2.0 s', '2.0 s', '2.0 s', '3.0 s']);
  });

  it('escapes all content from a file', () => {
    const evil = '"><script>alert(1)</script>\'&\u0000\u202e';
    const base = sampleRun();
    const hostile = renderPage([
      {
        file: evil,
        report: sampleRun({
          command: evil,
          startedAt: evil,
          dcacheVersion: evil,
          machine: { ...base.machine, cpuModel: evil, platform: evil, node: evil },
          workload: { ...base.workload, name: evil },
          faults: [{ type: 'kill', nodes: [evil], plannedAtMs: 0, atMs: 0 }],
          nodes: [{ nodeId: evil, samples: [] }],
          memory: { ...base.memory, storeBytesFor: { [evil]: 1 } },
          total: { ...base.total, failed: { [evil]: 1 } },
        }),
      },
    ]);
    expect(hostile).not.toContain('<script>alert');
    expect(hostile.match(/<script/g)).toEqual(page.match(/<script/g));
    expect(hostile).toContain('&quot;&gt;&lt;script&gt;');
    for (const character of ['\u0000', '\u202e']) expect(hostile).not.toContain(character);
    expect(markup`<i title="${'a"b'}">${markup`<b>${1}</b>`}</i>`.text).toBe('<i title="a&quot;b"><b>1</b></i>');
  });

  it('shows a run without answers, entries, nodes and time', () => {
    const base = sampleRun();
    const nothing = {
      ...base.total,
      answered: 0,
      perSecond: 0,
      latency: { ...base.total.latency, count: 0, curve: [] },
    };
    const empty = { ...base.memory, entries: 0, storeBytesFor: {} };
    const report = sampleRun({
      total: nothing,
      memory: empty,
      memoryAfter: empty,
      nodes: [],
      timeline: [],
      durationMs: 0,
    });
    expect(withoutScript(renderPage([{ file: 'x', report }]))).not.toMatch(/NaN|Infinity|undefined/);
  });
});
