// Node ends a process with exit code 0 when its event loop runs empty, even if a promise is still pending. For a command that
// would report success for work that it never finished.

import { exitCodes } from '../terminal/exit-codes.js';

/** Runs a command. If the event loop runs empty before the command settles, prints an error and exits with `failed`. */
export async function runToEnd(command: () => Promise<void>): Promise<void> {
  const onEmptyLoop = () => {
    process.stderr.write(
      'cairn: the command did not finish: it waits for something that can no longer happen. This is a bug in Cairn\n',
    );
    process.exitCode = exitCodes.failed;
  };
  process.once('beforeExit', onEmptyLoop);
  try {
    await command();
  } finally {
    process.off('beforeExit', onEmptyLoop);
  }
}
