// How server failures are reported to Nx. The other tests are in `gateways.integration.test.ts`.

import { expect, it } from 'vitest';
import { unrestrictedPrincipal } from '../../../../src/api/auth/principal.js';
import type { GatewayDeps } from '../../../../src/api/gateway/gateway-deps.js';
import { nxRoutes } from '../../../../src/api/gateway/nx/nx.js';
import type { Exchange } from '../../../../src/api/http/exchange.js';
import { Refusal } from '../../../../src/api/http/response.js';
import { CairnError, type ErrorCode } from '../../../../src/base/errors.js';

it.each([
  ['no_space', 'whatever'],
  ['too_large', 'whatever'],
  ['not_found', 'the cache is temporarily unavailable: not_found'],
] satisfies [ErrorCode, string][])('a result that cannot be stored is refused: %s', async (code, message) => {
  const failing = {
    putValue: () => Promise.reject(new CairnError(code, 'whatever')),
    evictedKeys: { refused: { add() {} } },
  };
  const { methods } = nxRoutes(failing as unknown as GatewayDeps)[0]!;
  await expect(
    methods.PUT!.handle({ principal: unrestrictedPrincipal, header: (_name) => undefined } as Exchange, '123'),
  ).rejects.toMatchObject({
    status: 403,
    cause: { message },
  });
});

it.each([
  { name: 'a failed condition', error: new CairnError('failed_precondition', 'another tag'), isFault: false },
  { name: 'a failed range', error: new Refusal(new CairnError('out_of_range', 'beyond the end'), {}), isFault: false },
  { name: 'a value deleted during its upload', error: new CairnError('not_found', 'blob not found'), isFault: false },
  { name: 'a failed disk', error: new CairnError('storage', 'EIO'), isFault: true },
  { name: 'an outage', error: new CairnError('unavailable', 'no quorum'), isFault: true },
])('logs $name as a server fault: $isFault', async ({ error, isFault }) => {
  const { methods } = nxRoutes({ putValue: () => Promise.reject(error) } as unknown as GatewayDeps)[0]!;
  const exchange = { principal: unrestrictedPrincipal, header: (_name) => undefined } as Exchange;
  await expect(methods.PUT!.handle(exchange, '123')).rejects.toBeInstanceOf(Refusal);
  expect(exchange.fault).toBe(isFault ? error : undefined);
});
