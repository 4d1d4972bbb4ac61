import { assertNever } from '../base/assert.js';
import type { KvRequest } from './requests.js';

/**
 * Returns whether the request has a type or field beyond the basic forms of the protocol. Such a request has another
 * encoding in the log, and gRPC carries it in the wrapper `newer`.
 */
export function isExtendedRequest(request: KvRequest): boolean {
  switch (request.type) {
    case 'get':
      return request.range !== undefined || request.hash !== undefined;
    case 'set':
      return request.lifetime.type === 'until' || request.isCompressed === true;
    case 'delete':
      return request.returnOld === true;
    case 'expire':
      return request.lifetime.type === 'until' || request.conditions !== undefined || request.returnValue === true;
    case 'add':
    case 'overwrite':
    case 'change-hash':
    case 'transaction':
      return true;
    case 'inspect':
    case 'increment':
    case 'append':
    case 'scan':
    case 'count':
    case 'flush':
      return false;
    default:
      return assertNever(request, 'request');
  }
}
