import { expect, it } from 'vitest';
import { fastPathProtocol } from '../../../../src/api/rpc/call/protocols.js';
import { FastPathCall } from '../../../../src/api/rpc/fast-path/call.js';
import type { ExchangeListener, FastPathExchange } from '../../../../src/api/rpc/fast-path/exchange.js';
import { CairnError } from '../../../../src/base/errors.js';
import { testDeps } from '../rpc-server.js';

it.each(['succeeds', 'fails'])('charges the memory of a canceled call until its method %s', (outcome) => {
  const { deps } = testDeps();
  const listeners: ExchangeListener[] = [];
  const exchange = {
    headers: {},
    connection: {},
    isGone: true,
    listen: (listener: ExchangeListener) => listeners.push(listener),
    pause() {},
    destroy() {},
  } as unknown as FastPathExchange;
  const method = { name: 'cairn.v1.FileService/WriteFile' };
  const call = new FastPathCall(deps, exchange, fastPathProtocol('application/grpc')!, method, () => {});
  call.held.take(1000);
  listeners[0]!.closed();
  expect(deps.messageBudget.takenBytes).toBe(1000);
  if (outcome === 'succeeds') call.succeed([]);
  else call.fail(new CairnError('unavailable', 'the store is away'));
  expect(deps.messageBudget.takenBytes).toBe(0);
});
