// Decodes small text files as editors save them: settings, certificates, credentials.

/**
 * Decodes UTF-8, or UTF-16 with a byte order mark (BOM), and strips the BOM. Invalid bytes become U+FFFD. That is
 * harmless in a comment, but a caller that takes free text from the file must reject values that contain it.
 */
export function decodeText(bytes: Uint8Array): string {
  const [first, second] = bytes;
  if (first === 0xff && second === 0xfe) return new TextDecoder('utf-16le').decode(bytes);
  if (first === 0xfe && second === 0xff) return new TextDecoder('utf-16be').decode(bytes);
  return new TextDecoder().decode(bytes);
}
