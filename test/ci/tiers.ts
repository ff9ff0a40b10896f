// What the name of a test file says: its tier, and whether the gate runs it. docs/internals/testing.md describes both.

export const tiers = ['unit', 'integration', 'system', 'multi-server'] as const;

export type Tier = (typeof tiers)[number];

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
