import { createRouterTransport } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { RetentionClient } from '../../../src/client/services/retention-client.js';
import { ClusterService } from '../../../src/gen/cairn/v1/cluster_service_pb.js';
import { RetentionService } from '../../../src/gen/cairn/v1/retention_service_pb.js';

it.each([
  { name: 'a negative time', before: -1, code: 'invalid_argument' },
  { name: 'a date', before: new Date(5) as never, code: 'invalid_argument' },
])('clears nothing with `before` for $name', async ({ before, code }) => {
  let isCleared = false;
  const transport = createRouterTransport(({ service }) =>
    service(RetentionService, {
      async *clearNamespace() {
        isCleared = true;
        yield { done: true };
      },
    }),
  );
  await expect(new RetentionClient(transport).clearNamespace('http/web', { before })).rejects.toMatchObject({ code });
  expect(isCleared).toBe(false);
});

it.each([{}, { erased: true }])('reports no erasure that the server confirms only with %o', async (confirmed) => {
  const transport = createRouterTransport(({ service }) => {
    service(ClusterService, { getTime: () => ({ release: '0.12.0' }) });
    service(RetentionService, {
      async *collectParts() {
        yield { done: true, ...confirmed };
      },
    });
  });
  const collecting = new RetentionClient(transport).collect({ erase: true });
  await expect(collecting.next()).rejects.toMatchObject({
    code: 'unimplemented',
    message: expect.stringContaining('not confirmed'),
  });
});
