// The plain HTTP requests that a worker thread serves itself. It forwards all others to the main thread.

import type { NodeRequest } from '../common/request-listener.js';
import { changeConditions } from './conditions.js';
import { type Route, Router } from './router.js';

const content = /^\/(blobs([/?]|$)|trees\/|links\/(?!upload\/))/;
/** The main thread has routes with a word in the place of a file's id. */
const notFileId = /^\/api\/v1\/files\/(?!f_[0-9a-f]{16}\b)/;

/** Returns a test for the requests of blobs, trees and download links, and for those that match one of `fileRoutes`. */
export function workerRoutes(fileRoutes: readonly Route[], isTracing: boolean): (request: NodeRequest) => boolean {
  const { routes } = new Router(fileRoutes);
  const matches = (method: string, url: string) => {
    const queryAt = url.indexOf('?');
    const path = queryAt < 0 ? url : url.slice(0, queryAt);
    return routes.some(({ route, pattern }) => Object.hasOwn(route.methods, method) && pattern.test(path));
  };
  return ({ method = '', url = '', headers }) => {
    if (content.test(url)) return true;
    if (method === 'GET' || method === 'HEAD') return matches('GET', url) && !notFileId.test(url);
    // The main thread stores the chunks and commits, and a trace does not cross the channel between the threads.
    if (isTracing) return false;
    // The main thread evaluates a precondition within its commit.
    return matches(method, url) && changeConditions.every((name) => headers[name] === undefined);
  };
}
