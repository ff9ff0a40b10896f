import { expect, it } from 'vitest';
import type { NodeRequest } from '../../../src/api/common/request-listener.js';
import type { RouteMethod } from '../../../src/api/http/router.js';
import { workerRoutes } from '../../../src/api/http/worker-routes.js';

const served: RouteMethod = { need: 'public', handle: () => ({ status: 204, headers: {} }) };
const routes = [
  { path: '/api/v1/files', methods: { POST: served } },
  { path: '/api/v1/files/{file_id}', methods: { GET: served } },
];
const file = '/api/v1/files/f_0123456789abcdef';

it.each([
  { method: 'OPTIONS', url: '/blobs', want: true },
  { method: 'GET', url: '/links/upload/token', want: false },
  { method: 'HEAD', url: `${file}?a=b/c`, isTracing: true, want: true },
  { method: 'DELETE', url: file, want: false },
  { method: 'GET', url: `${file}/info`, want: false },
  { method: 'GET', url: '/api/v1/files/stored', want: false },
  { method: 'POST', url: '/api/v1/files?a', want: true },
  { method: 'POST', url: '/api/v1/files?traced', isTracing: true, want: false },
  { method: 'POST', url: '/api/v1/files?conditional', headers: { 'if-match': '*' }, want: false },
])('a worker serves $method $url: $want', ({ method, url, headers = {}, isTracing = false, want }) => {
  expect(workerRoutes(routes, isTracing)({ method, url, headers } as NodeRequest)).toBe(want);
});
