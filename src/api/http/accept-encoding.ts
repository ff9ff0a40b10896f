// Parses the Accept-Encoding header.

/** Maps each coding to its `q` value, by default 1. The values are not validated. */
export function codingWeights(header: string): ReadonlyMap<string, number> {
  return new Map(
    header.split(',').map((coding) => {
      const [name, weight] = coding.split(/;\s*q=/i) as [string, string | undefined];
      return [name.trim().toLowerCase(), Number(weight ?? 1)];
    }),
  );
}

/**
 * Returns the first of the codings that the client ranks highest, if it ranks that above identity, as in
 * `zstd, identity;q=0.5`. Merely accepting a coding is not enough: most clients do so by default, compressing costs more
 * than sending on a fast link, and some decoders stop after the first zstd frame. No client lists only zstd by default,
 * so that is a preference too.
 */
export function preferredCoding<Coding extends string>(
  header: string | undefined,
  codings: readonly Coding[],
): Coding | undefined {
  if (header === undefined || !/identity|^zstd$/i.test(header)) return undefined;
  const weights = codingWeights(header);
  let [best, bestWeight] = [undefined as Coding | undefined, weights.get('identity') ?? 0];
  for (const coding of codings) {
    const weight = weights.get(coding) ?? 0;
    if (weight > bestWeight) [best, bestWeight] = [coding, weight];
  }
  return best;
}
