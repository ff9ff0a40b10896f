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
