/** Checks the certificates that nodes present: their subject, host names and expiry. */
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { checkServerIdentity, connect, type ConnectionOptions, type PeerCertificate } from 'node:tls';
import { parseAddress } from '../../base/address.js';
import { certificateProblemOf } from '../../net/security/certificate-flaws.js';
import { ok, problem, warning, type Finding } from './finding.js';

const DAY_MS = 86_400_000;
/** The warning period before expiry, long enough for an unhurried renewal. */
const EXPIRY_WARNING_DAYS = 30;
const RENEW_HINT = 'dcache tls init --renew, or renew them with their issuer; nodes load new files without a restart';

export interface PresentedCertificate {
  readonly certificate: PeerCertificate;
  /** The reason why the certificate is not trusted, or undefined if it is trusted. */
  readonly problem: string | undefined;
}

/** Returns the certificate that the node at `address` presents, or undefined if it does not use TLS. */
export function fetchCertificate(
  address: string,
  own: ConnectionOptions,
  timeoutMs: number,
): Promise<PresentedCertificate | undefined> {
  const { host = '', port = 0 } = parseAddress(address) ?? {};
  return new Promise((resolve) => {
    const named = isIP(host) > 0 ? {} : { servername: host };
    const socket = connect({ ...own, ...named, host, port, rejectUnauthorized: false, ALPNProtocols: ['h2'] }, () => {
      const certificate = socket.getPeerCertificate();
      const { authorized, authorizationError: error } = socket;
      resolve({ certificate, problem: authorized ? undefined : String(error) });
      socket.destroy();
    });
    socket.setTimeout(timeoutMs, () => socket.destroy());
    socket.on('error', () => socket.destroy());
    socket.on('close', () => resolve(undefined));
  });
}

export function checkCertificate(
  owner: string,
  host: string,
  { certificate, problem: reason }: PresentedCertificate,
  nowMs: number,
): Finding {
  const check = `certificate of ${owner}`;
  const daysLeft = Math.floor((Date.parse(certificate.valid_to) - nowMs) / DAY_MS);
  if (daysLeft < 0) return problem(check, `it expired on ${certificate.valid_to}`, RENEW_HINT);
  if (Date.parse(certificate.valid_from) > nowMs) {
    return problem(
      check,
      `it is not valid before ${certificate.valid_from}`,
      'check the clock of this machine, or wait',
    );
  }
  const wrongName = checkServerIdentity(host, certificate);
  if (wrongName !== undefined) {
    const names = certificate.subjectaltname ?? 'none';
    return problem(check, `it is not valid for ${host}, the address of the node, only for ${names}`, RENEW_HINT);
  }
  if (reason !== undefined)
    return problem(check, `it is not trusted: ${reason}`, '--tls-ca FILE, the CA that signed it');
  return daysLeft < EXPIRY_WARNING_DAYS
    ? warning(check, describeValidity(daysLeft), RENEW_HINT)
    : ok(check, describeValidity(daysLeft));
}

/** Checks the caller's own client certificate. */
export function checkOwnCertificate(pem: string | Uint8Array, nowMs: number): Finding {
  const check = 'your certificate';
  const { validTo, subject } = new X509Certificate(Buffer.from(pem));
  const daysLeft = Math.floor((Date.parse(validTo) - nowMs) / DAY_MS);
  if (daysLeft < 0) return problem(check, `it expired on ${validTo}`, RENEW_HINT);
  const flaw = certificateProblemOf(Buffer.from(pem), nowMs);
  if (flaw !== undefined) return problem(check, `it ${flaw}`, RENEW_HINT);
  const detail = `${subject.replaceAll('\n', ', ')}: ${describeValidity(daysLeft)}`;
  return daysLeft < EXPIRY_WARNING_DAYS ? warning(check, detail, RENEW_HINT) : ok(check, detail);
}

function describeValidity(days: number): string {
  return `valid for ${days} ${days === 1 ? 'day' : 'days'}`;
}
