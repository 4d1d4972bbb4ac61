/**
 * Tests in a real browser that the page shows its plots in the right colours, on wide windows and phones, in light and
 * dark mode.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inflateSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { renderPage } from '../../../src/bench/report/page/page.js';
import { NEEDS_BROWSER, browse } from '../../support/browser.js';
import { sampleRun } from './sample-reports.js';

const SCREENS = [
  { name: 'wide and light', size: '1280,1500', dark: false, bar: '0072b2', ground: 'ffffff' },
  { name: 'phone and dark', size: '390,1500', dark: true, bar: '4aa8e8', ground: '14171b' },
];

// Chromium is not a dependency of this project, so the test is skipped without it.
describe('the page in a browser', NEEDS_BROWSER, () => {
  it.each(SCREENS)('has drawn its plots: $name', async ({ size, dark, bar, ground }) => {
    const folder = mkdtempSync(join(tmpdir(), 'dcache-test-'));
    try {
      writeFileSync(join(folder, 'page.html'), renderPage([{ file: 'run.json', report: sampleRun() }]));
      await browse(
        `file://${folder}/page.html`,
        `--blink-settings=preferredColorScheme=${dark ? 0 : 1}`,
        `--screenshot=${folder}/page.png`,
        `--window-size=${size}`,
      );
      const colours = coloursOf(readFileSync(join(folder, 'page.png')));
      expect(colours.get(ground) ?? 0).toBeGreaterThan(100_000);
      expect(colours.get(bar) ?? 0).toBeGreaterThan(1_000);
    } finally {
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    }
  });
});

/** Number of pixels by colour, of a PNG with 8 bits a channel, RGB or RGBA, not interlaced (PNG, third edition, section 9). */
function coloursOf(png: Buffer): Map<string, number> {
  const [width, channels] = [png.readUInt32BE(16), png[25] === 6 ? 4 : 3];
  const parts: Buffer[] = [];
  for (let at = 8; at < png.length; at += png.readUInt32BE(at) + 12)
    if (png.toString('latin1', at + 4, at + 8) === 'IDAT')
      parts.push(png.subarray(at + 8, at + 8 + png.readUInt32BE(at)));
  const raw = inflateSync(Buffer.concat(parts));
  const stride = width * channels;
  const colours = new Map<string, number>();
  let above: Buffer = Buffer.alloc(stride);
  for (let at = 0; at < raw.length; at += stride + 1) {
    const row = unfiltered(raw[at] ?? 0, raw.subarray(at + 1, at + 1 + stride), above, channels);
    for (let x = 0; x < stride; x += channels) {
      const colour = row.toString('hex', x, x + 3);
      colours.set(colour, (colours.get(colour) ?? 0) + 1);
    }
    above = row;
  }
  return colours;
}

function unfiltered(filter: number, row: Buffer, above: Buffer, channels: number): Buffer {
  const out = Buffer.alloc(row.length);
  for (let x = 0; x < row.length; x++) {
    const [a, b, c] = [
      x < channels ? 0 : (out[x - channels] ?? 0),
      above[x] ?? 0,
      x < channels ? 0 : (above[x - channels] ?? 0),
    ];
    const [pa, pb, pc] = [Math.abs(b - c), Math.abs(a - c), Math.abs(a + b - 2 * c)];
    const paeth = pa <= pb && pa <= pc ? a : pb <= pc ? b : c;
    out[x] = ((row[x] ?? 0) + ([0, a, b, (a + b) >> 1, paeth][filter] ?? 0)) & 255;
  }
  return out;
}
