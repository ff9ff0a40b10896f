// The calls of a simulated process never settle once it is killed, so they cannot return their buffers.

/** Exempts the current test file from the check in `watch-buffers.ts`. */
export const killedWork = { exists: false };
