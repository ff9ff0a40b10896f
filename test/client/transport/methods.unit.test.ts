import { expect, it } from 'vitest';
import { operationOf } from '../../../src/api/auth/principal.js';
import { permissionOfMethod } from '../../../src/api/rpc/call/method-rules.js';
import { traitsOf, unknownMethod } from '../../../src/client/transport/methods.js';
import { services } from '../../fuzz/services.js';

const methods = services
  .filter(({ typeName }) => !typeName.startsWith('grpc.reflection.'))
  .flatMap(({ typeName, methods }) => methods.map(({ name }) => `${typeName}/${name}`));

it('has a row for every method of the server', () => {
  expect(methods.filter((method) => traitsOf(`/${method}`) === unknownMethod)).toEqual([]);
});

it('retries every read, except for those that send commands or store chunks', () => {
  const reads = methods.filter((method) => operationOf(permissionOfMethod(method)) === 'read');
  const notRetried = reads.filter((method) => !traitsOf(`/${method}`).retry).map((method) => method.split('/')[1]);
  // A subscription resumes by itself, from its last record.
  expect(notRetried.sort()).toEqual(['MessageStream', 'SplitBlob', 'Subscribe']);
});

it('does not judge an unknown method by its name', () => {
  expect(traitsOf('/cairn.v1.BlobService/CheckAndDelete').retry).toBe(false);
});
