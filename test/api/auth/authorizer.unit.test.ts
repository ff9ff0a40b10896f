import { expect, it, vi } from 'vitest';
import { createAuthorizer } from '../../../src/api/auth/authorizer.js';
import { unrestrictedPrincipal } from '../../../src/api/auth/principal.js';
import { noLeader } from '../../../src/meta/raft/proposal-outcome.js';
import { ManualClock } from '../../support/time/manual-clock.js';

it('marks a call as not started only if its first check fails', async () => {
  const fail = () => Promise.reject(noLeader());
  const authorizer = createAuthorizer({
    authenticator: { authenticate: fail, reauthenticate: fail, generation: 0 },
    clock: new ManualClock(),
    isClosed: () => true,
  });
  const admitting = authorizer.admit(
    { authorization: 'Bearer token', address: '', certificateName: undefined },
    'write:name',
  );
  await expect(admitting).rejects.toMatchObject({ code: 'unavailable', reason: 'not_started' });
  await expect(authorizer.readmit(unrestrictedPrincipal, 'write:name', false)).rejects.not.toHaveProperty(
    'reason',
    'not_started',
  );
});

it('does not let the placeholder token act by a certificate, because workers cache the result under that token', () => {
  const authenticate = vi.fn(() => unrestrictedPrincipal);
  const authorizer = createAuthorizer({
    authenticator: { authenticate, reauthenticate: async () => unrestrictedPrincipal, generation: 0 },
    clock: new ManualClock(),
    isClosed: () => true,
  });
  void authorizer.admit({ authorization: 'Bearer public', address: '', certificateName: 'ci' }, 'read:name');
  const nobody = { authorization: undefined, address: '', certificateName: undefined };
  expect(authenticate).toHaveBeenCalledWith(nobody, 'read:name');
});
