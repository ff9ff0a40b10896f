import { createClient, createRouterTransport } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { ServingState } from '../../../src/api/common/serving-state.js';
import { healthService } from '../../../src/api/rpc/services/health-service.js';
import { Health, HealthCheckResponse_ServingStatus as Status } from '../../../src/gen/grpc/health/v1/health_pb.js';

it('supports many watchers without a leak warning', async () => {
  const warnings: Error[] = [];
  const observe = (warning: Error) => warnings.push(warning);
  process.on('warning', observe);
  const serving = new ServingState();
  for (const change of [() => serving.setReadOnly('store', 'storage'), () => serving.drain()]) {
    for (let i = 0; i < 50; i++) serving.changed.addEventListener('abort', () => {});
    change();
  }
  await new Promise((resolve) => setImmediate(resolve));
  process.off('warning', observe);
  expect(warnings).toEqual([]);
});

it('is read_only while any component has a reason, and reports the oldest', () => {
  const serving = new ServingState();
  let changes = 0;
  const observe = () => {
    changes++;
    serving.changed.addEventListener('abort', observe);
  };
  serving.changed.addEventListener('abort', observe);
  const seen = () => [serving.status, serving.reason, changes];
  serving.setReadOnly('disk', 'no_space');
  serving.setReadOnly('metadata', 'storage');
  expect(seen()).toEqual(['read_only', 'no_space', 1]);
  serving.setReadOnly('disk', undefined);
  expect(seen()).toEqual(['read_only', 'storage', 2]);
  serving.setReadOnly('metadata', undefined);
  serving.setReadOnly('metadata', undefined);
  expect(seen()).toEqual(['serving', undefined, 3]);
});

it("reports the whole server under the service name of bazel-remote's probes", async () => {
  const serving = new ServingState();
  const transport = createRouterTransport(({ service }) => {
    service(Health, healthService({ serving, serviceNames: [] }));
  });
  const probe = async () =>
    (await createClient(Health, transport).check({ service: '/grpc.health.v1.Health/Check' })).status;
  expect(await probe()).toBe(Status.SERVING);
  serving.drain();
  expect(await probe()).toBe(Status.NOT_SERVING);
});

it('never leaves draining, and notifies a Watch', async () => {
  const serving = new ServingState();
  const transport = createRouterTransport(({ service }) => {
    service(Health, healthService({ serving, serviceNames: ['a'] }));
  });
  const client = createClient(Health, transport);
  const heard: Status[] = [];
  const steps = [() => serving.setReadOnly('store', 'storage'), () => serving.drain()];
  for await (const { status } of client.watch({ service: 'a' })) {
    heard.push(status);
    steps.shift()?.();
    // NOT_SERVING is sent once, whatever the reason.
    if (status === Status.NOT_SERVING) for (const step of steps.splice(0)) step();
  }
  expect(heard).toEqual([Status.SERVING, Status.NOT_SERVING]);
  serving.setReadOnly('store', 'storage');
  expect(serving.status).toBe('draining');
  expect((await client.check({})).status).toBe(Status.NOT_SERVING);
});
