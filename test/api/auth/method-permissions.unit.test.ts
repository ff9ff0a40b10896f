import { createConnectRouter } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { permissionOfMethod } from '../../../src/api/auth/method-permissions.js';
import { rpcRoutes } from '../../../src/api/rpc/call/rpc-service.js';
import { rpcServices } from '../../../src/api/rpc/rpc-services.js';
import { testAccounts } from '../../support/accounts.js';
import { testDeps } from '../rpc/rpc-server.js';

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
