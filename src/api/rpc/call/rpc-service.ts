// The form in which a service is handed to the RPC layer. Cairn's own services and those of gateways use the same form.

import type { DescService } from '@bufbuild/protobuf';
import type { ConnectRouter, ServiceImpl } from '@connectrpc/connect';

export interface RpcService {
  readonly descriptor: DescService;
  register(router: ConnectRouter): void;
}

export function rpcService<Service extends DescService>(
  descriptor: Service,
  implementation: ServiceImpl<Service>,
  options: { readonly compressMinBytes?: number } = {},
): RpcService {
  return { descriptor, register: (router) => void router.service(descriptor, implementation, options) };
}

export function rpcRoutes(services: readonly RpcService[]): (router: ConnectRouter) => void {
  return (router) => {
    for (const { register } of services) register(router);
  };
}
