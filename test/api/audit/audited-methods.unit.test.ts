import { expect, it } from 'vitest';
import { auditedMethod } from '../../../src/api/audit/audited-methods.js';
import { permissionOfMethod } from '../../../src/api/auth/method-permissions.js';
import { operationOf } from '../../../src/api/auth/principal.js';
import { services } from '../../fuzz/services.js';

const methods = services.flatMap((service) => service.methods);

it('has every method that deletes or needs an admin, unless it only reads', () => {
  const guarded = methods.filter(({ parent, name }) =>
    ['delete', 'admin'].includes(operationOf(permissionOfMethod(`${parent.typeName}/${name}`))),
  );
  const changing = guarded.filter(({ name }) => !/^(Get|List|Check|Range|Count|Watch)/.test(name));
  expect(changing.filter((method) => !auditedMethod(method)).map(({ name }) => name)).toEqual([]);
});

it('copies only fields that exist and are no secrets', () => {
  for (const method of methods) {
    const [, request = [], response = []] = auditedMethod(method) ?? [];
    expect(
      method.input.fields.map(({ name }) => name),
      method.name,
    ).toEqual(expect.arrayContaining([...request]));
    expect(
      method.output.fields.map(({ name }) => name),
      method.name,
    ).toEqual(expect.arrayContaining([...response]));
    expect([...request, ...response].join()).not.toMatch(/password|_token|path/);
  }
});
