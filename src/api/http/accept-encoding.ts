// Parses the Accept-Encoding header.

/** Returns each coding with its weight, from 0 to 1. */
export function codingWeights(header: string): ReadonlyMap<string, number> {
  return new Map(
    header.split(',').map((coding) => {
      const [name, weight] = coding.split(/;\s*q=/i) as [string, string | undefined];
      return [name.trim().toLowerCase(), Number(weight ?? 1)];
    }),
  );
}
