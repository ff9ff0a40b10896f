import { describe, expect, it } from 'vitest';
import {
  anonymousPrincipal,
  authorize,
  operationsOf,
  type Permission,
  type Principal,
  type Role,
  unrestrictedPrincipal,
} from '../../../src/api/auth/principal.js';

const permissions: Permission[] = ['public', 'account', 'read', 'write', 'delete', 'admin', 'node'];

const may = (principal: Principal) =>
  permissions.filter((permission) => {
    try {
      authorize(principal, permission);
      return true;
    } catch (error) {
      expect(error).toMatchObject({ code: principal === anonymousPrincipal ? 'unauthenticated' : 'permission_denied' });
      return false;
    }
  });

describe('authorize', () => {
  it.each<[Role[], Permission[]]>([
    [['reader'], ['public', 'account', 'read']],
    [['writer'], ['public', 'account', 'read', 'write', 'delete']],
    [['admin'], ['public', 'account', 'read', 'write', 'delete', 'admin']],
    [['node'], ['public', 'account', 'read', 'write', 'delete', 'node']],
    [
      ['reader', 'node'],
      ['public', 'account', 'read', 'write', 'delete', 'node'],
    ],
    [[], ['public', 'account']],
  ])('%j may %j', (roles, want) => {
    expect(may({ name: 'ann', roles, operations: new Set(operationsOf(roles)), session: undefined })).toEqual(want);
  });

  it('the unrestricted principal has every permission, and the anonymous one no operation', () => {
    expect(may(unrestrictedPrincipal)).toEqual(permissions);
    expect(may(anonymousPrincipal)).toEqual(['public']);
  });
});
