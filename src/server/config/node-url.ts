// The URL at which the other nodes of the cluster reach this one.

import { hostname } from 'node:os';
import { isLoopback } from '../../base/network/loopback.js';
import type { Protocol, ServerConfig } from './config.js';

interface Listening {
  readonly protocol: Protocol;
  readonly url: string;
}

const anyAddress = ['0.0.0.0', '[::]'];

/**
 * Returns the URL of the first listener that serves RPCs. `--advertise` overrides its host and port. Otherwise a
 * wildcard address is replaced by the host that the node advertises to its Raft group, or by the machine's host name.
 */
export function nodeUrl(
  { advertise, raft }: Pick<ServerConfig, 'advertise' | 'raft'>,
  listeners: readonly Listening[],
) {
  const url = new URL(
    (listeners.find(({ protocol }) => protocol === 'all' || protocol === 'grpc') ?? listeners[0]!).url,
  );
  if (advertise !== undefined) {
    url.hostname = advertise.ip.includes(':') ? `[${advertise.ip}]` : advertise.ip;
    url.port = `${advertise.port}`;
  } else if (anyAddress.includes(url.hostname)) {
    url.hostname = raft.advertise === undefined ? hostname() : new URL(`http://${raft.advertise}`).hostname;
  }
  return url.origin;
}

/** Whether `url` is a loopback address although a peer, an etcd endpoint or the database is on another machine. */
export function isUnreachableByPeers(
  { meta, raft, etcd, postgres }: Pick<ServerConfig, 'meta' | 'raft' | 'etcd' | 'postgres'>,
  url: string,
): boolean {
  const isHere = (each: string) => isLoopback(new URL(each).hostname.replace(/^\[|\]$/g, ''));
  if (meta === 'level' || !isHere(url)) return false;
  if (meta === 'postgres') return URL.canParse(postgres) && /^[\w[]/.test(new URL(postgres).host) && !isHere(postgres);
  const peers = [raft.advertise ?? [], raft.initialMembers.map(({ address }) => address), raft.join].flat();
  const others = meta === 'etcd' ? etcd : peers.map((address) => `http://${address}`);
  return !others.every(isHere);
}
