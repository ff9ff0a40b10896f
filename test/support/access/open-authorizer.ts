// An authorizer that allows everything, for testing a handler without accounts.

import type { Authorizer } from '../../../src/api/auth/authorizer.js';
import { unrestrictedPrincipal } from '../../../src/api/auth/principal.js';
import { unwatched } from '../../../src/api/auth/revocation-watch.js';

export const openAuthorizer: Authorizer = {
  isOpen: () => true,
  admit: () => unrestrictedPrincipal,
  readmit: async (principal) => principal,
  watch: () => unwatched,
};
