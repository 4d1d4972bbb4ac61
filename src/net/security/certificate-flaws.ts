/** This module explains why a certificate is refused, in phrases that continue "the certificate of n2". */
import { X509Certificate } from 'node:crypto';

const UNKNOWN_CA = 'is signed by an untrusted CA';
const EXPIRED = 'has expired';
const NOT_YET_VALID = 'is not valid yet; check the clocks';
const WRONG_PURPOSE = 'has the wrong key usage: node certificates need both server and client authentication';

/** The explanations by OpenSSL error name. */
const EXPLANATIONS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: EXPIRED,
  CERT_NOT_YET_VALID: NOT_YET_VALID,
  INVALID_PURPOSE: WRONG_PURPOSE,
  UNABLE_TO_GET_ISSUER_CERT: UNKNOWN_CA,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_CA,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_CA,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_CA,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_CA,
};

/**
 * @param error The error of a TLS socket. Node gives the error name on a server, and an Error with that code on a
 *   client.
 */
export function untrustedReason(error: unknown): string | undefined {
  const name: unknown = error instanceof Error ? Reflect.get(error, 'code') : error;
  return typeof name === 'string' ? EXPLANATIONS[name] : undefined;
}

/** The OID for client authentication. The connecting side presents its certificate as a client. */
const CLIENT_AUTH_OID = '1.3.6.1.5.5.7.3.2';

/**
 * Returns a flaw for which any server would refuse this certificate from a client.
 * @param pem The certificates, of which the first is checked.
 */
export function certificateProblemOf(pem: string | Buffer, nowMs: number): string | undefined {
  const { validFrom, validTo, keyUsage } = new X509Certificate(pem);
  if (Date.parse(validTo) < nowMs) return EXPIRED;
  if (Date.parse(validFrom) > nowMs) return NOT_YET_VALID;
  // It is undefined for a certificate without restrictions.
  const purposes = keyUsage as readonly string[] | undefined;
  return purposes === undefined || purposes.includes(CLIENT_AUTH_OID) ? undefined : WRONG_PURPOSE;
}
