// Escapes text for an XML element.

/** A parser would turn a literal carriage return into a line feed. XML 1.0 has no form for the other controls, so S3 uses that of 1.1. */
export function escapeXml(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: names may contain them
  return text.replace(/[&<>"\x00-\x08\x0b-\x1f\ufffe\uffff]/g, (character) => `&#${character.charCodeAt(0)};`);
}
