/** Returns `length` ASCII characters of JSON documents, which compress to less than a third and differ for each seed. */
export function documents(seed: number, length: number): string {
  let text = '';
  for (let line = 0; text.length < length; line++) {
    const id = Math.imul(seed * 100_003 + line, 0x9e3779b1) >>> 0;
    const status = id % 3 === 0 ? 'shipped' : 'waiting for payment';
    text += `{"order":${id},"status":"${status}","currency":"EUR","carrier":"parcel service","items":${id % 7}}\n`;
  }
  return text.slice(0, length);
}

const TEMPLATE = documents(0, 1_000);

/** Works like `documents`, but the result compresses to about a fortieth. */
export function boilerplate(seed: number, length: number): string {
  return documents(seed, length / 8).padEnd(length, TEMPLATE);
}
