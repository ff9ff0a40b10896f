import { createConnectRouter } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { operationOf } from '../../../../src/api/auth/principal.js';
import { permissionOfMethod, rulesOf } from '../../../../src/api/rpc/call/method-rules.js';
import { rpcRoutes } from '../../../../src/api/rpc/call/rpc-service.js';
import { rpcServices } from '../../../../src/api/rpc/rpc-services.js';
import { services } from '../../../fuzz/services.js';
import { testAccounts } from '../../../support/access/accounts.js';
import { testDeps } from '../rpc-server.js';

it('every method has a required permission, and only the expected ones are public', async () => {
  const { accounts, signIn } = await testAccounts();
  const router = createConnectRouter();
  rpcRoutes(rpcServices(testDeps({ accounts: { accounts, signIn } }).deps))(router);
  const methods = router.handlers.map(({ requestPath }) => requestPath.slice(1));
  expect(methods.filter((method) => permissionOfMethod(method) === 'public').sort()).toEqual([
    'cairn.v1.AccountService/Login',
    'cairn.v1.AccountService/Logout',
    'cairn.v1.AccountService/RefreshToken',
    'cairn.v1.AccountService/Register',
    'grpc.health.v1.Health/Check',
    'grpc.health.v1.Health/List',
    'grpc.health.v1.Health/Watch',
    'grpc.reflection.v1.ServerReflection/ServerReflectionInfo',
    'grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo',
  ]);
  await accounts.close();
});

it('a method without an entry fails an assertion', () => {
  expect(() => permissionOfMethod('cairn.v1.BlobService/None')).toThrow();
});

const methods = services.flatMap((service) => service.methods);

it('audits every method that deletes or needs an admin, unless it only reads', () => {
  const guarded = methods.filter(({ parent, name }) =>
    ['delete', 'admin'].includes(operationOf(permissionOfMethod(`${parent.typeName}/${name}`))),
  );
  const changing = guarded.filter(({ name }) => !/^(Get|List|Preview|Check|Range|Count|Watch)/.test(name));
  expect(changing.filter((method) => !rulesOf(method)?.audit).map(({ name }) => name)).toEqual([]);
});

it('the audit log copies only fields that exist and are no secrets', () => {
  for (const method of methods) {
    const [, request = [], response = []] = rulesOf(method)?.audit ?? [];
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
