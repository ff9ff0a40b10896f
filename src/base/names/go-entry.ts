// The keys of `cairn gocacheprog`, and the header of an entry (docs/reference/formats.md, "Entries of Go's build cache").
// The command writes them, and the server reads them to explain a miss.

export const goHeaderBytes = 40;
export const goOutputIdBytes = 32;
/** The byte of the header that is 1 if the output has its own key. */
export const goSeparateOffset = 38;

export const goEntryKey = (actionId: string): string => `${actionId}-a`;
export const goOutputKey = (outputId: string): string => `${outputId}-o`;

/** In the upload of an output, the id of its action. The entry is not uploaded if the server refuses the output. */
export const goActionHeader = 'cairn-go-action';

export function isGoEntryKey(key: string): boolean {
  return /(?:^|\/)[0-9a-f]{64}-a$/.test(key);
}

/** Whether the value is an entry whose output has its own key. */
export function hasSeparateOutput(value: Uint8Array): boolean {
  return value.length === goHeaderBytes && value[goSeparateOffset] === 1;
}
