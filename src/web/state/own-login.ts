/** Sent with every request of the page. The server then sends no Basic challenge, for which the browser would open its own dialog. */
export const ownLoginHeaders = { 'x-requested-with': 'cairn' } as const;
