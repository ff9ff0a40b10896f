// Names and messages may hold characters that a terminal acts on: they move the cursor, or reverse the text around them.

const controls = /(?![\t\n])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

/** Writes control characters, except tab and newline, as `\u009b`. JSON stays valid, and keeps its value. */
export function escapeControls(text: string): string {
  return text.replace(controls, (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
