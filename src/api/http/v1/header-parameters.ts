// The parameters of a header, as in `form-data; name="file"; filename="a.txt"`.

const parameter = /;\s*([^\s;=]+?)(\*?)\s*=\s*(?:"((?:[^"\\]|\\.)*)"?|([^;]*))/gs;

/**
 * By lower-case name. In quotes, a backslash stands for itself unless a quote or another backslash follows: some clients send
 * paths of Windows as they are. A name that ends in `*` keeps that, since the name without it may be there as well. Its value,
 * percent-encoded behind a character set (RFC 8187), is decoded.
 */
export function headerParameters(header: string): Map<string, string> {
  const parameters = new Map<string, string>();
  // `matchAll` would copy the expression for each header.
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
