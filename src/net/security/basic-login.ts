/** This module handles HTTP Basic credentials in the `authorization` header (RFC 7617), which gRPC calls carry too. */
import { DcacheError } from '../../base/errors.js';
import { DEFAULT_USER } from '../../core/cluster/users/users.js';
import { AuthContext, type Access, type Identity } from '../../service/access.js';
import { IMPORT_SCHEME } from './dialer.js';

export interface BasicCall {
  readonly authorization: string | undefined;
  readonly identity: Identity;
  /** The caller's address. */
  readonly from: string;
}

/**
 * Authenticates a call. The result is synchronous if no password was sent. Throws, or rejects with, NOT_AUTHENTICATED.
 */
export function authContextWith(
  access: Access,
  { authorization: header, identity, from }: BasicCall,
): AuthContext | Promise<AuthContext> {
  const authContext = new AuthContext(access, { identity, from });
  authContext.isImport = header?.startsWith(IMPORT_SCHEME) === true;
  const authorization = authContext.isImport ? header?.slice(IMPORT_SCHEME.length).trim() || undefined : header;
  const admit = (): AuthContext => {
    authContext.checkPort();
    return authContext;
  };
  if (authorization === undefined) return admit();
  const named = readBasic(authorization);
  if (named !== undefined) return authContext.logIn(named.name, named.password).then(admit);
  // While no authentication is required, the header does not matter.
  if (access.isOpen) return admit();
  throw new DcacheError('NOT_AUTHENTICATED', 'the authorization header is not Basic, with user:password in base64');
}

/** Parses Basic credentials. Returns undefined for any other scheme. */
function readBasic(authorization: string): { readonly name: string; readonly password: string } | undefined {
  const word = /^Basic +([A-Za-z0-9+/=_-]+)$/i.exec(authorization.trim())?.[1];
  if (word === undefined) return undefined;
  const text = Buffer.from(word, 'base64').toString();
  const end = text.indexOf(':');
  return end < 0
    ? { name: DEFAULT_USER, password: text }
    : { name: text.slice(0, end) || DEFAULT_USER, password: text.slice(end + 1) };
}
