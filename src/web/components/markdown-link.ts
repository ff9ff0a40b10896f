// Resolves the links of a Markdown document.

export type MarkdownLink = { readonly url: string } | { readonly path: string; readonly anchor: string };

/** Undefined for a scheme that could run a script, and for a path above the root. */
export function resolveLink(href: string, documentPath: string): MarkdownLink | undefined {
  if (/^(https?:\/\/|mailto:)/i.test(href)) return { url: href };
  if (/^([^/?#]*:|\/\/)/.test(href)) return undefined;
  const [, target = '', fragment = ''] = /^([^?#]*)[^#]*#?(.*)/s.exec(href)!;
  const anchor = decoded(fragment).toLowerCase();
  if (target === '') return { path: documentPath, anchor };
  const names = target.startsWith('/') ? [] : documentPath.split('/').slice(0, -1);
  for (const name of decoded(target).split('/')) {
    if (name === '' || name === '.') continue;
    if (name !== '..') names.push(name);
    else if (names.pop() === undefined) return undefined;
  }
  return { path: names.join('/'), anchor };
}

/** The anchor that GitHub gives a heading. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\p{M} _-]/gu, '')
    .replaceAll(' ', '-');
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
