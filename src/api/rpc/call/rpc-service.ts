// The form in which a service is handed to the RPC layer. Cairn's own services and those of gateways use the same form.

import type { DescService } from '@bufbuild/protobuf';
import type { ConnectRouter, ServiceImpl } from '@connectrpc/connect';
import { jsonOptionsOf } from './method-rules.js';

export interface RpcService {
  readonly descriptor: DescService;
  register(router: ConnectRouter): void;
}

export function rpcService<Service extends DescService>(
  descriptor: Service,
  implementation: ServiceImpl<Service>,
  options: { readonly compressMinBytes?: number } = {},
): RpcService {
  return {
    descriptor,
    register(router) {
      // Connect takes options for a whole service, so each method is registered as one.
      for (const method of descriptor.methods)
        router.service({ ...descriptor, methods: [method] }, implementation, {
          ...options,
          jsonOptions: jsonOptionsOf(method),
        });
    },
  };
}

export function rpcRoutes(services: readonly RpcService[]): (router: ConnectRouter) => void {
  return (router) => {
    for (const { register } of services) register(router);
  };
}
