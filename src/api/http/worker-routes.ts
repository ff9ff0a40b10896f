// The plain HTTP requests that a worker thread serves itself. It forwards all others to the main thread.

import type { NodeRequest } from '../common/request-listener.js';
import { changeConditions } from './conditions.js';

const content = /^\/(blobs([/?]|$)|trees\/|links\/(?!upload\/))/;
const fileRead = /^\/(files\/|api\/v1\/files\/f_[0-9a-f]{16}(\?|$))/;
const fileChange =
  /^((PUT|DELETE) \/files\/|PUT \/links\/upload\/|(POST \/api\/v1\/files(\/batch)?|PUT \/api\/v1\/uploads\/\w+)(\?|$))/;

export function isWorkerRoute({ method, url = '', headers }: NodeRequest, isTracing: boolean): boolean {
  if (content.test(url)) return true;
  if (method === 'GET' || method === 'HEAD') return fileRead.test(url);
  // The main thread stores the chunks and commits, and a trace does not cross the channel between the threads.
  if (isTracing) return false;
  // The main thread evaluates a precondition within its commit.
  return fileChange.test(`${method} ${url}`) && changeConditions.every((name) => headers[name] === undefined);
}
