/** Lets an application use several copies of the library, such as the packages `dcache` and `dcache-client`, together. */
import { DcacheError } from '../base/errors.js';
import { DcacheBatchError } from './multi-key.js';

/** Makes `instanceof` accept the public errors of any copy. */
export function recognizeOtherCopies(): void {
  const brands = new Map<unknown, symbol>([
    [DcacheError, Symbol.for('dcache.DcacheError')],
    [DcacheBatchError, Symbol.for('dcache.DcacheBatchError')],
  ]);
  for (const [errorClass, brand] of brands)
    Object.defineProperty((errorClass as typeof DcacheError).prototype, brand, { value: true, configurable: true });
  const isOwn = Function.prototype[Symbol.hasInstance];
  const hasInstance = function (this: unknown, value: unknown): boolean {
    if (isOwn.call(this, value)) return true;
    const brand = value instanceof Error ? brands.get(this) : undefined;
    return brand !== undefined && brand in (value as object);
  };
  Object.defineProperty(DcacheError, Symbol.hasInstance, { value: hasInstance, configurable: true });
}
