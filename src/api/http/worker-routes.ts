// The plain HTTP requests that a worker thread serves itself. It forwards all others to the main thread.

import type { NodeRequest } from '../common/request-listener.js';
import { isShortForm } from './v1/file-upload-route.js';

export function isWorkerRoute(request: NodeRequest): boolean {
  return hasContentPath(request) || isFileRead(request) || isShortUpload(request);
}

function hasContentPath({ url = '' }: NodeRequest): boolean {
  return /^\/(blobs([/?]|$)|(trees|files|links)\/)/.test(url);
}

function isFileRead({ method, url = '' }: NodeRequest): boolean {
  return (method === 'GET' || method === 'HEAD') && /^\/api\/v1\/files\/f_[0-9a-f]{16}(\?|$)/.test(url);
}

/** Forwarding such a request would cost more than storing its file. */
function isShortUpload({ method, url = '', headers }: NodeRequest): boolean {
  return method === 'POST' && /^\/api\/v1\/files(\?|$)/.test(url) && isShortForm(headers);
}
