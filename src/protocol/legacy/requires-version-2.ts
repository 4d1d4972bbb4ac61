import { assertNever } from '../../base/assert.js';
import type { KvRequest } from '../requests.js';

/**
 * Returns whether release 0.1.0 does not support the request. Such a request is not sent before the cluster has version
 * 2 (service/legacy/old-request-emulation.ts).
 */
export function requiresVersion2(request: KvRequest): boolean {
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
