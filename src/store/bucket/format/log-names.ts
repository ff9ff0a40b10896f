// Names of the objects of the log: `log/SESSION/N-CHANGES`, with `pN` for packs. CHANGES is how many changes of the session the metadata
// had taken when the object was made. So a list of names alone tells whether metadata was restored that is older than the bucket.

export const logFolder = 'log/';

export function logName(session: string, number: string, changes: number): string {
  return `${logFolder}${session}/${number}-${changes}`;
}

/** Of an object of the log, or one that has a blob alone. */
export function sessionOf(name: string): string {
  return name.split('/')[1]!;
}

export function changesBefore(name: string): number {
  return Number(/-(\d+)$/.exec(name)?.[1] ?? 0);
}
