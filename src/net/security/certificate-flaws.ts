/** This module explains why a certificate is refused, in phrases that continue "the certificate of n2". */
import { X509Certificate } from 'node:crypto';

const UNKNOWN_AUTHORITY = 'is signed by an untrusted CA';
const ENDED = 'has expired';
const NOT_BEGUN = 'is not valid yet; check the clocks';
const WRONG_PURPOSE = 'has the wrong key usage: node certificates need both server and client authentication';

/** The explanations by OpenSSL error name. */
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

/**
 * @param error The error of a TLS socket. Node gives the error name on a server, and an Error with that code on a
 *   client.
 */
export function whyNotTrusted(error: unknown): string | undefined {
  const name: unknown = error instanceof Error ? Reflect.get(error, 'code') : error;
  return typeof name === 'string' ? WORDS[name] : undefined;
}

/** The OID for client authentication. The connecting side presents its certificate as a client. */
const FOR_CLIENTS = '1.3.6.1.5.5.7.3.2';

/**
 * Returns a flaw for which any server would refuse this certificate from a client.
 * @param pem The certificates, of which the first is checked.
 */
export function flawOf(pem: string | Buffer, nowMs: number): string | undefined {
  const { validFrom, validTo, keyUsage } = new X509Certificate(pem);
  if (Date.parse(validTo) < nowMs) return ENDED;
  if (Date.parse(validFrom) > nowMs) return NOT_BEGUN;
  // It is undefined for a certificate without restrictions.
  const purposes = keyUsage as readonly string[] | undefined;
  return purposes === undefined || purposes.includes(FOR_CLIENTS) ? undefined : WRONG_PURPOSE;
}
