// Names of log objects: `log/SESSION/N-CHANGES`, with `pN` for packs. CHANGES counts the session's confirmed metadata
// changes at the time of writing, so a listing alone reveals metadata that is older than the bucket.

export const logFolder = 'log/';

export function logName(session: string, number: string, changes: number): string {
  return `${logFolder}${session}/${number}-${changes}`;
}

/** The session that wrote a log object or a large object. */
export function sessionOf(name: string): string {
  return name.split('/')[1]!;
}

export function changesBefore(name: string): number {
  return Number(/-(\d+)$/.exec(name)?.[1] ?? 0);
}
