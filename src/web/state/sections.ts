// The sections of the web UI, in sidebar order.

export const sections = ['files', 'trees', 'blobs', 'store', 'cluster', 'accounts'] as const;
export type Section = (typeof sections)[number];
