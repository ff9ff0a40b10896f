// Corruption for a proxy to inject into blobs that consist of the byte 7.

const run = Buffer.alloc(256, 7);

/** Flips one bit, once, after `afterBytes`. It picks the middle of a run of sevens, so that no frame header is hit. */
export function flipInSevens(afterBytes: number): (bytes: Buffer) => void {
  let seenBytes = 0;
  let isDone = false;
  return (bytes) => {
    seenBytes += bytes.length;
    if (isDone || seenBytes < afterBytes) return;
    const at = bytes.indexOf(run);
    if (at < 0) return;
    bytes[at + run.length / 2]! ^= 1;
    isDone = true;
  };
}
