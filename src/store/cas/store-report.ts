// Tells the operator what happens in the background of a store, where no caller would get an error.

export type StoreReport = (
  level: 'info' | 'warn' | 'error',
  message: string,
  details: Readonly<Record<string, unknown>>,
) => void;
