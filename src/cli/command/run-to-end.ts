// Node exits with code 0 when the event loop drains, even if a promise is still pending. This guard keeps a deadlocked
// command from reporting success.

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
