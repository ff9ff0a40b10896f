import { createRouterTransport } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { RetentionClient } from '../../../src/client/services/retention-client.js';
import { RetentionService } from '../../../src/gen/cairn/v1/retention_service_pb.js';

it.each([
  { name: 'a server that would ignore it', before: 5, code: 'unimplemented' },
  { name: 'a negative time', before: -1, code: 'invalid_argument' },
  { name: 'a date', before: new Date(5) as never, code: 'invalid_argument' },
])('clears nothing with `before` for $name', async ({ before, code }) => {
  let isCleared = false;
  const transport = createRouterTransport(({ service }) =>
    service(RetentionService, {
      async *listCacheKeys() {
        yield { keys: [] };
      },
      async *clearNamespace() {
        isCleared = true;
        yield { done: true };
      },
    }),
  );
  await expect(new RetentionClient(transport).clearNamespace('http/web', { before })).rejects.toMatchObject({ code });
  expect(isCleared).toBe(false);
});
