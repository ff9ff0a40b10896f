// The settings of a test's servers, unless the test sets them. Servers without workers start in half the time, so the gate has none.
// Users get workers, so `.ci/run --all` sets CAIRN_WORKERS.

export const serverDefaults = {
  workers: 0,
  /** A store reserves a quarter of this at its start. Linux refuses to fork a process that has reserved more than the machine has. */
  indexMemoryBytes: 16 * 2 ** 20,
};

/** The files whose servers have no workers in any run, by reason. */
const withoutWorkers: Readonly<Record<string, readonly string[]>> = {
  'lowers a limit, which affects only its own thread': ['api/rpc/blobs/upload-part.integration'],
  "watches the store's methods in its own thread": ['api/flow/compressed-pieces.integration'],
  "divides the memory by 100 readers, and the garbage in the workers' heaps would outweigh them": [
    'e2e/streams.nightly.multi-server',
  ],
  'starts a server for each of many damaged directories, which only the main thread opens': [
    'fault/every-entry.nightly.system',
    'fault/every-entry.uploads.nightly.system',
    'fault/every-entry.cluster.nightly.multi-server',
  ],
};

export function setServerDefaults(testPath: string): void {
  const isListed = Object.values(withoutWorkers).some((files) =>
    files.some((file) => testPath.endsWith(`/test/${file}.test.ts`)),
  );
  serverDefaults.workers = isListed ? 0 : Number(process.env.CAIRN_WORKERS ?? 0);
}
