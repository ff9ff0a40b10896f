// The subset of a logger that protocol handlers use. A pino logger satisfies it.

export interface Logger {
  error(fields: object, message: string): void;
  warn(fields: object, message: string): void;
}
