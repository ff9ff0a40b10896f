// gRPC server reflection, so that `buf curl` and grpcurl need no proto files. v1 and v1alpha differ only in their
// package, and share one implementation. No extensions are defined.

import type { DescFile } from '@bufbuild/protobuf';
import { Code, type ServiceImpl } from '@connectrpc/connect';
import type { ServerReflection, ServerReflectionRequest } from '../../../gen/grpc/reflection/v1/reflection_pb.js';
import type {
  ServerReflection as ServerReflectionAlpha,
  ServerReflectionRequest as ServerReflectionRequestAlpha,
} from '../../../gen/grpc/reflection/v1alpha/reflection_pb.js';
import { untilAborted } from '../call/until-aborted.js';
import { type DescriptorCatalog, fileWithImports } from './descriptor-catalog.js';

export function reflectionService(catalog: DescriptorCatalog): ServiceImpl<typeof ServerReflection> {
  return {
    async *serverReflectionInfo(requests, { signal }) {
      for await (const request of untilAborted(requests, signal)) {
        yield { validHost: request.host, originalRequest: request, messageResponse: respond(catalog, request) };
      }
    },
  };
}

export function reflectionServiceAlpha(catalog: DescriptorCatalog): ServiceImpl<typeof ServerReflectionAlpha> {
  return {
    async *serverReflectionInfo(requests, { signal }) {
      for await (const request of untilAborted(requests, signal)) {
        yield { validHost: request.host, originalRequest: request, messageResponse: respond(catalog, request) };
      }
    },
  };
}

type ReflectionRequest = (ServerReflectionRequest | ServerReflectionRequestAlpha)['messageRequest'];

function respond(
  catalog: DescriptorCatalog,
  { messageRequest: request }: { readonly messageRequest: ReflectionRequest },
) {
  switch (request.case) {
    case 'listServices':
      return {
        case: 'listServicesResponse' as const,
        value: { service: catalog.serviceNames.map((name) => ({ name })) },
      };
    case 'fileByFilename':
      return fileResponse(catalog.fileNamed(request.value), `file ${request.value}`);
    case 'fileContainingSymbol':
      return fileResponse(catalog.fileContaining(request.value), `symbol ${request.value}`);
    case 'fileContainingExtension':
      return refusal(Code.NotFound, `no extension of ${request.value.containingType} is known`);
    case 'allExtensionNumbersOfType':
      if (!catalog.hasMessage(request.value)) return refusal(Code.NotFound, `type ${request.value} is not known`);
      return {
        case: 'allExtensionNumbersResponse' as const,
        value: { baseTypeName: request.value, extensionNumber: [] },
      };
    case undefined:
      return refusal(Code.InvalidArgument, 'the request is empty');
  }
}

function fileResponse(file: DescFile | undefined, what: string) {
  if (file === undefined) return refusal(Code.NotFound, `${what} is not known`);
  return { case: 'fileDescriptorResponse' as const, value: { fileDescriptorProto: fileWithImports(file) } };
}

function refusal(errorCode: Code, errorMessage: string) {
  return { case: 'errorResponse' as const, value: { errorCode, errorMessage } };
}
