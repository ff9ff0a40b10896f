import { fromBinary } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { Code, createClient, createRouterTransport } from '@connectrpc/connect';
import { describe, expect, it } from 'vitest';
import { rpcRoutes } from '../../../../src/api/rpc/call/rpc-service.js';
import { rpcServices } from '../../../../src/api/rpc/rpc-services.js';
import {
  ServerReflection,
  type ServerReflectionRequest,
} from '../../../../src/gen/grpc/reflection/v1/reflection_pb.js';
import { ServerReflection as ServerReflectionAlpha } from '../../../../src/gen/grpc/reflection/v1alpha/reflection_pb.js';
import { collect, sequence } from '../../../conformance/wire-blobs.js';
import { testDeps } from '../rpc-server.js';

const transport = createRouterTransport(rpcRoutes(rpcServices(testDeps().deps)));
type ReflectionRequest = ServerReflectionRequest['messageRequest'];

describe.each([
  { name: 'v1', client: createClient(ServerReflection, transport) },
  { name: 'v1alpha', client: createClient(ServerReflectionAlpha, transport) as never },
])('reflection $name', ({ client }: { client: ReturnType<typeof createClient<typeof ServerReflection>> }) => {
  async function ask(messageRequest: object) {
    const requests = sequence([{ host: 'h', messageRequest: messageRequest as ReflectionRequest }]);
    const [response] = await collect(client.serverReflectionInfo(requests));
    expect(response?.validHost).toBe('h');
    expect(response?.originalRequest?.messageRequest).toMatchObject(messageRequest);
    return response!.messageResponse;
  }

  async function filesFor(messageRequest: object): Promise<string[]> {
    const response = await ask(messageRequest);
    if (response.case !== 'fileDescriptorResponse') throw new Error(`responded with ${response.case}`);
    return response.value.fileDescriptorProto.map((bytes) => fromBinary(FileDescriptorProtoSchema, bytes).name);
  }

  it('lists every service, itself included', async () => {
    const response = await ask({ case: 'listServices', value: '*' });
    expect(response.case === 'listServicesResponse' && response.value.service.map(({ name }) => name)).toEqual([
      'cairn.v1.BlobService',
      'cairn.v1.TreeService',
      'grpc.health.v1.Health',
      'grpc.reflection.v1.ServerReflection',
      'grpc.reflection.v1alpha.ServerReflection',
      'zako.v1.cas.ContentAddressableStorage',
      'zako.v1.transport.Transport',
    ]);
  });

  const cas = ['zako/v1/cas/cas.proto', 'zako/v1/digest/digest.proto', 'zako/v1/net/net.proto'];
  const blobs = ['cairn/v1/blob_service.proto', 'zako/v1/digest/digest.proto'];
  it.each([
    { symbol: 'zako.v1.cas.ContentAddressableStorage', want: cas },
    { symbol: 'zako.v1.cas.ContentAddressableStorage.NegotiateBlobs', want: cas },
    { symbol: 'zako.v1.cas.TransportDetails', want: cas },
    { symbol: 'zako.v1.cas.TransportDetails.auth_token', want: cas },
    { symbol: 'cairn.v1.BatchReadResponse.Item', want: blobs },
    { symbol: 'cairn.v1.BatchReadResponse.Item.data', want: blobs },
    { symbol: 'zako.v1.net.Protocol', want: ['zako/v1/net/net.proto'] },
    { symbol: 'zako.v1.net.grpc', want: ['zako/v1/net/net.proto'] },
    { symbol: 'zako.v1.net.IpAddress.ip_addr', want: ['zako/v1/net/net.proto'] },
    { symbol: 'grpc.health.v1.HealthCheckResponse.ServingStatus', want: ['grpc/health/v1/health.proto'] },
    { symbol: 'grpc.health.v1.HealthCheckResponse.SERVING', want: ['grpc/health/v1/health.proto'] },
  ])('finds the file of $symbol with its imports', async ({ symbol, want }) => {
    expect(await filesFor({ case: 'fileContainingSymbol', value: symbol })).toEqual(want);
  });

  it('finds files by name, imported ones too', async () => {
    expect(await filesFor({ case: 'fileByFilename', value: cas[0] })).toEqual(cas);
    expect(await filesFor({ case: 'fileByFilename', value: 'zako/v1/range/range.proto' })).toHaveLength(1);
  });

  it('reports no extensions for known types', async () => {
    expect(await ask({ case: 'allExtensionNumbersOfType', value: 'cairn.v1.StatRequest' })).toMatchObject({
      case: 'allExtensionNumbersResponse',
      value: { baseTypeName: 'cairn.v1.StatRequest', extensionNumber: [] },
    });
  });

  it.each([
    { case: 'fileContainingSymbol', value: 'zako.v1.cas.Nothing' },
    { case: 'fileContainingSymbol', value: 'zako.v1.cas' },
    { case: 'fileByFilename', value: 'cas.proto' },
    { case: 'allExtensionNumbersOfType', value: 'no.Type' },
    { case: 'fileContainingExtension', value: { containingType: 'cairn.v1.StatRequest', extensionNumber: 7 } },
  ])('does not find $case $value', async (messageRequest) => {
    expect(await ask(messageRequest)).toMatchObject({ case: 'errorResponse', value: { errorCode: Code.NotFound } });
  });

  it('continues after a request that fails', async () => {
    const requestMessages = [
      { case: 'fileByFilename', value: 'x' },
      { case: 'listServices', value: '' },
    ] as const;
    const responses = await collect(
      client.serverReflectionInfo(sequence(requestMessages.map((messageRequest) => ({ messageRequest })))),
    );
    expect(responses.map(({ messageResponse }) => messageResponse.case)).toEqual([
      'errorResponse',
      'listServicesResponse',
    ]);
  });
});
