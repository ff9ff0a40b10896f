// Parses header parameters, as in `form-data; name="file"; filename="a.txt"`.

const parameter = /;\s*([^\s;=]+?)(\*?)\s*=\s*(?:"((?:[^"\\]|\\.)*)"?|([^;]*))/gs;

/**
 * Returns the parameters by lower-case name. In quotes, a backslash is literal unless a quote or a backslash follows,
 * because some clients send Windows paths unescaped. An extended parameter (RFC 8187) is decoded, and keeps the `*` in
 * its name, since the plain one may be present too.
 */
export function headerParameters(header: string): Map<string, string> {
  const parameters = new Map<string, string>();
  // `matchAll` would clone the regular expression on every call.
  for (let found = parameter.exec(header); found !== null; found = parameter.exec(header)) {
    const [, name, star, quoted, plain = ''] = found;
    const value = quoted === undefined ? plain.trim() : quoted.replace(/\\(["\\])/g, '$1');
    parameters.set(`${name!.toLowerCase()}${star}`, star === '' ? value : decoded(value));
  }
  return parameters;
}

function decoded(value: string): string {
  const [, charset, encoded] = /^([^']*)'[^']*'(.*)$/s.exec(value) ?? [];
  if (charset === undefined) return value;
  const bytes = encoded!.replace(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  return Buffer.from(bytes, 'latin1').toString(/^utf-?8$/i.test(charset) ? 'utf8' : 'latin1');
}
