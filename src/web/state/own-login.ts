/** Sent with every request. Suppresses the server's Basic challenge, which would open the browser's login dialog. */
export const ownLoginHeaders = { 'x-requested-with': 'cairn' } as const;
