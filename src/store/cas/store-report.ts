// Logs a store's background events, which no caller would see as errors.

export type StoreReport = (
  level: 'info' | 'warn' | 'error',
  message: string,
  details: Readonly<Record<string, unknown>>,
) => void;
