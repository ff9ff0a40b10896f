// What the name of a test file says: its tier, and whether the gate runs it. docs/internals/testing.md describes both.

export const tiers = ['unit', 'integration', 'system', 'multi-server'] as const;

export type Tier = (typeof tiers)[number];

/** The integration tests that `npm test` runs after the unit tier: real servers for each part of the product. */
export const coreFiles = [
  // The four core calls, with stock clients.
  'conformance/wire',
  // Ranges, files and chunks.
  'api/http/read-blob',
  'api/http/v1/file-routes',
  'api/rpc/files/file-service',
  'api/rpc/delta/edited-blob',
  // Build caches.
  'api/gateway/http-cache/http-cache',
  'api/gateway/remote-execution/action-cache',
  // Raft and replication.
  'conformance/kv-raft',
  'e2e/three-nodes',
].map((name) => `test/${name}.integration.test.ts`);

/** Undefined if the name has no tier. */
export function tierOf(file: string): Tier | undefined {
  return tiers.find((tier) => file.endsWith(`.${tier}.test.ts`));
}

/** Only `.ci/run --all` runs such a file. */
export function isNightly(file: string): boolean {
  return /\.nightly\.(system|multi-server)\.test\.ts$/.test(file);
}

/** The title of the skipped test that stands for a suite whose files would be in the shared folder. */
export const sharedSkipTitle = 'needs the shared folder';
