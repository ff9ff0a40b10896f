import { expect, it } from 'vitest';
import { accessWarnings } from '../../../src/server/config/access-warnings.js';

it.each([
  [{ ref: 'main' }, 1],
  [{ sub: 'repo:*' }, 1],
  [{ sub: 'system:serviceaccount:ci:builder' }, 0],
  [{ project_path: 'acme/*' }, 0],
])('a rule %j of an unknown issuer gets %i warnings', (claims, count) => {
  const issuer = { url: 'https://issuer.invalid', audience: 'a', tokenSeconds: 1, rules: [{ claims, grants: [] }] };
  expect(accessWarnings([issuer])).toHaveLength(count);
});
