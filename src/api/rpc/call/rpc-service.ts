// The form in which a service is handed to the RPC layer. Cairn's own services and those of gateways use the same form.

import type { DescService } from '@bufbuild/protobuf';
import type { ConnectRouter, ServiceImpl } from '@connectrpc/connect';
import type { MessageLimitTable } from './message-limits.js';

export interface RpcService {
  readonly descriptor: DescService;
  /** Replaces the table of Cairn's own methods in `messageLimitsOf`. */
  readonly messageLimits?: MessageLimitTable | undefined;
  register(router: ConnectRouter): void;
}

export function rpcService<Service extends DescService>(
  descriptor: Service,
  implementation: ServiceImpl<Service>,
  { messageLimits, ...options }: Pick<RpcService, 'messageLimits'> & { readonly compressMinBytes?: number } = {},
): RpcService {
  return { descriptor, messageLimits, register: (router) => void router.service(descriptor, implementation, options) };
}

export function rpcRoutes(services: readonly RpcService[]): (router: ConnectRouter) => void {
  return (router) => {
    for (const { register } of services) register(router);
  };
}
