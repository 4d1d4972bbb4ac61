/** Why a certificate is refused, in words that go on after "the certificate of n2". */
import { X509Certificate } from 'node:crypto';

const UNKNOWN_AUTHORITY = 'is signed by an untrusted CA';
const ENDED = 'has expired';
const NOT_BEGUN = 'is not valid yet; check the clocks';
const WRONG_PURPOSE = 'has the wrong key usage: node certificates need both server and client authentication';

/** By the names that OpenSSL has for it. */
const WORDS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: ENDED,
  CERT_NOT_YET_VALID: NOT_BEGUN,
  INVALID_PURPOSE: WRONG_PURPOSE,
  UNABLE_TO_GET_ISSUER_CERT: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_AUTHORITY,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_AUTHORITY,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_AUTHORITY,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_AUTHORITY,
};

/** @param error of a TLS socket: at a server Node has the name there, at a client an error with it. */
export function whyNotTrusted(error: unknown): string | undefined {
  const name: unknown = error instanceof Error ? Reflect.get(error, 'code') : error;
  return typeof name === 'string' ? WORDS[name] : undefined;
}

/** Whoever connects shows his certificate as a client. */
const FOR_CLIENTS = '1.3.6.1.5.5.7.3.2';

/** What anybody would refuse it for that it is shown to by a client. @param pem the first certificate counts */
export function flawOf(pem: string | Buffer, nowMs: number): string | undefined {
  const { validFrom, validTo, keyUsage } = new X509Certificate(pem);
  if (Date.parse(validTo) < nowMs) return ENDED;
  if (Date.parse(validFrom) > nowMs) return NOT_BEGUN;
  // Undefined where it is for every purpose.
  const purposes = keyUsage as readonly string[] | undefined;
  return purposes === undefined || purposes.includes(FOR_CLIENTS) ? undefined : WRONG_PURPOSE;
}
