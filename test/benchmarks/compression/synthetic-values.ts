/**
 * Generates deterministic synthetic values that resemble cache contents: much text that all values share, and as much
 * that is unique to each.
 */
import { createHash } from 'node:crypto';
import { Prng } from '../../../src/base/prng.js';

export const FAMILIES = ['sessions', 'rest', 'html'] as const;
export type Family = (typeof FAMILIES)[number];

const SYLLABLES = 'ka ri to men sol var del ing hus per lo fin gra mo ste ba nu cel dor wix'.split(' ');
const NAMES = 'Anna Lukas Marie Sofia Mateusz Chloé Noah Ahmed Ivan Ольга Priya João 李娜 Aisha Kofi Jürgen'.split(' ');
const LOCALES = ['de-DE', 'en-US', 'fr-FR', 'es-ES', 'pl-PL', 'ja-JP'];

/** Returns the next value at each call. */
export class SyntheticValues {
  private readonly prng: Prng;
  private made = 0;

  constructor(seed: number) {
    this.prng = new Prng(seed);
  }

  next(family: Family): string {
    this.made++;
    switch (family) {
      case 'sessions':
        return JSON.stringify(this.session());
      case 'rest':
        return JSON.stringify({ object: 'order', livemode: true, data: this.order(), links: { self: this.link() } });
      case 'html':
        return this.page();
    }
  }

  private session(): object {
    const { prng } = this;
    const expires = this.time();
    return {
      cookie: { originalMaxAge: 86_400_000, expires, secure: true, httpOnly: true, path: '/', sameSite: 'lax' },
      csrfSecret: this.token(24),
      ...(prng.chance(2, 3) ? { passport: { user: this.user() }, lastLogin: this.time() } : {}),
      ...(prng.chance(1, 2) ? { cart: { currency: 'EUR', items: this.list(4, () => this.item()), coupon: null } } : {}),
      ...(prng.chance(1, 3) ? { unwindTo: this.link() } : {}),
      views: prng.below(90),
    };
  }

  private order(): object {
    const { prng } = this;
    return {
      id: this.token(22),
      number: `R-${prng.below(1e7)}`,
      status: prng.pick(['open', 'paid', 'shipped', 'returned']),
      created_at: this.time(),
      updated_at: this.time(),
      customer: this.user(),
      shipping_address: {
        line1: `${this.words(2)} ${prng.below(200)}`,
        city: this.words(1),
        country: 'DE',
        phone: null,
      },
      line_items: this.list(6, () => ({ ...this.item(), tax_rate: '0.19', discounts: [], description: this.words(9) })),
      total: { amount: prng.below(90_000), currency: 'EUR' },
      metadata: { source: 'web', campaign: this.words(1), tracking_id: this.token(32) },
    };
  }

  private page(): string {
    const rows = this.list(9, () => {
      const price = (this.prng.below(50_000) / 100).toFixed(2);
      const title = this.words(3);
      return `<li class="product-card" data-id="${this.token(11)}"><a class="product-card__link" href="${this.link()}"><img class="product-card__image" loading="lazy" alt="${title}" src="/media/${this.token(16)}.webp"></a><h3 class="product-card__title">${title}</h3><p class="product-card__text">${this.words(22)}</p><span class="price price--current">€ ${price}</span></li>`;
    });
    return `<section class="product-list" aria-label="${this.words(2)}"><ul class="product-list__items">${rows.join('\n')}</ul></section>`;
  }

  private user(): object {
    const name = `${this.prng.pick(NAMES)} ${this.words(1)}`;
    const email = `${this.token(9)}@example.org`;
    return { id: this.token(24), email, displayName: name, roles: ['user'], locale: this.prng.pick(LOCALES) };
  }

  private item(): object {
    const { prng } = this;
    const sku = `SKU-${prng.below(1e6)}`;
    return {
      sku,
      title: this.words(3),
      quantity: 1 + prng.below(3),
      unitPrice: prng.below(20_000) / 100,
      addedAt: this.time(),
    };
  }

  private list<T>(maximum: number, make: () => T): T[] {
    return Array.from({ length: 1 + this.prng.below(maximum) }, make);
  }

  private words(count: number): string {
    const word = (): string => this.list(3, () => this.prng.pick(SYLLABLES)).join('');
    return Array.from({ length: count }, word).join(' ');
  }

  private link(): string {
    return `/${this.prng.pick(['products', 'orders', 'account'])}/${this.words(2).replace(' ', '-')}-${this.prng.below(1e5)}`;
  }

  private time(): string {
    return new Date(1.79e12 + this.prng.below(2 ** 31)).toISOString();
  }

  /** Returns a unique token. */
  private token(length: number): string {
    return createHash('sha256')
      .update(`${this.made} ${this.prng.below(2 ** 31)}`)
      .digest('base64url')
      .slice(0, length);
  }
}
