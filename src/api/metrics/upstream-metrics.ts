// The metrics of a tier.

import { Counter, Gauge, type Registry } from 'prom-client';

export interface UpstreamCounts {
  readonly isConnected: boolean;
  readonly mayWrite: boolean;
  readonly hits: number;
  readonly misses: number;
  readonly fetchedBytes: number;
  unconfirmedKeys(): Promise<number>;
}

export function addUpstreamMetrics(registry: Registry, read: () => UpstreamCounts): void {
  const registers = [registry];
  new Gauge({
    name: 'cairn_upstream_connected',
    help: '1 while a tier can use its upstream; otherwise 0.',
    registers,
    collect() {
      this.set(Number(read().isConnected));
    },
  });
  new Gauge({
    name: 'cairn_upstream_writable',
    help: "1 if a tier's token may write to its upstream; 0 if the tier is read-only.",
    registers,
    collect() {
      this.set(Number(read().mayWrite));
    },
  });
  new Gauge({
    name: 'cairn_tier_unconfirmed_keys',
    help: 'Cache keys that a tier would not serve in an outage, because no lookup has confirmed them since the last removal of keys.',
    registers,
    async collect() {
      this.set(await read().unconfirmedKeys());
    },
  });
  new Counter({
    name: 'cairn_tier_reads_total',
    help: "A tier's reads of blobs that exist, by whether it had a local copy (hit or miss).",
    labelNames: ['outcome'],
    registers,
    collect() {
      const { hits, misses } = read();
      this.reset();
      this.inc({ outcome: 'hit' }, hits);
      this.inc({ outcome: 'miss' }, misses);
    },
  });
  new Counter({
    name: 'cairn_upstream_fetched_bytes_total',
    help: 'Bytes of blobs that a tier has fetched from its upstream, before compression.',
    registers,
    collect() {
      this.reset();
      this.inc(read().fetchedBytes);
    },
  });
}
