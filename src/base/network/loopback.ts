// Recognizes the hosts that are reachable only from this machine.

import ipaddr from 'ipaddr.js';

export function isLoopback(host: string): boolean {
  if (/^(.*\.)?localhost\.?$/i.test(host)) return true;
  return ipaddr.isValid(host) && ipaddr.process(host).range() === 'loopback';
}
