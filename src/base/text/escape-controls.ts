// Escapes characters in names and messages that would control a terminal, by moving the cursor or reversing text.

const controls = /(?![\t\n])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

/** Escapes control characters other than tab and newline, as in `\u009b`. JSON input keeps its value. */
export function escapeControls(text: string): string {
  return text.replace(controls, (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Quotes a name as a JSON string if it contains control characters or starts with a quote. */
export function formatPath(path: string): string {
  return /^"|[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/u.test(path) ? escapeControls(JSON.stringify(path)) : path;
}
