// Renders untrusted Markdown. Elements are built from the parser's tokens, and never from HTML, so a document cannot
// bring scripts or styles. Its HTML is shown as text, and images from other sites become links.

import type { MarkedToken, Token, Tokens } from 'marked';
import { type ComponentChildren, h } from 'preact';
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { Failure } from './failure.js';
import { anchorOf, resolveLink } from './markdown-link.js';

/** How to reach the other files beside a document. Paths are resolved already. */
export interface MarkdownLinks {
  hrefOf(path: string, anchor: string): string;
  image(path: string, alt: string): ComponentChildren;
}

export interface MarkdownProps {
  readonly text: string;
  /** The base of relative links. */
  readonly path: string;
  readonly links: MarkdownLinks | undefined;
  /** Added to the level of each heading. */
  readonly headingOffset?: number;
  /** The heading to scroll to. */
  readonly anchor?: string | undefined;
  /** The window's position to return to. It takes precedence over `anchor`. */
  readonly savedScroll?: number | undefined;
}

interface Context extends Pick<MarkdownProps, 'path' | 'links'> {
  readonly headingOffset: number;
  /** How many headings have had each anchor. */
  readonly anchors: Map<string, number>;
  scrollTo(anchor: string): void;
}

export function Markdown({ text, path, links, headingOffset = 0, anchor, savedScroll }: MarkdownProps) {
  const texts = useTexts();
  const root = useRef<HTMLDivElement>(null);
  const scrollTo = (wanted: string) => {
    const heading = root.current?.querySelector<HTMLElement>(`[data-anchor="${CSS.escape(wanted)}"]`);
    heading?.focus({ preventScroll: true });
    heading?.scrollIntoView();
  };
  const { value: tokens, error, reload } = useLoaded(async () => (await import('marked')).lexer(text), [text]);
  const body = useMemo(
    () => tokens && renderAll(tokens, { path, links, headingOffset, anchors: new Map(), scrollTo }),
    [tokens, path],
  );
  useLayoutEffect(() => {
    if (savedScroll !== undefined) window.scrollTo(0, savedScroll);
    else if (anchor) scrollTo(anchor);
  }, [body, anchor]);
  if (error) return <Failure error={error} onRetry={reload} />;
  return (
    <div class="markdown" ref={root}>
      {body ?? <p class="quiet waiting">{texts.loading}</p>}
    </div>
  );
}

function renderAll(tokens: readonly Token[], context: Context): ComponentChildren {
  return tokens.map((token) => render(token as MarkedToken, context));
}

function render(token: MarkedToken, context: Context): ComponentChildren {
  const inner = 'tokens' in token && token.tokens && renderAll(token.tokens, context);
  switch (token.type) {
    case 'heading': {
      const base = anchorOf(plainText(token));
      const count = context.anchors.get(base) ?? 0;
      context.anchors.set(base, count + 1);
      const props = {
        'data-anchor': count === 0 ? base : `${base}-${count}`,
        class: `depth-${token.depth}`,
        tabIndex: -1,
      };
      return h(`h${Math.min(6, token.depth + context.headingOffset)}`, props, inner);
    }
    case 'paragraph':
      return <p>{inner}</p>;
    case 'blockquote':
    case 'strong':
    case 'em':
    case 'del':
      return h(token.type, {}, inner);
    case 'br':
    case 'hr':
      return h(token.type, {});
    case 'list': {
      const items = renderAll(token.items, context);
      return token.ordered ? <ol start={Number(token.start)}>{items}</ol> : <ul>{items}</ul>;
    }
    case 'list_item':
      return <li>{inner}</li>;
    case 'checkbox':
      return token.checked ? '☑ ' : '☐ ';
    case 'code':
      // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
      return <pre tabIndex={0}>{token.text}</pre>;
    case 'codespan':
      return <code>{token.text}</code>;
    case 'table':
      return renderTable(token, context);
    case 'link':
    case 'image':
      return renderLink(token, inner, context);
    case 'html': {
      if (/^<br\s*\/?>$/i.test(token.text)) return <br />;
      const visible = token.text.replace(/^\s*<!--.*?-->\s*/s, '');
      return token.block && visible !== '' ? <pre class="wrapped">{visible.trim()}</pre> : visible;
    }
    case 'text':
      return inner || decodeEntities(token.text);
    case 'escape':
      return token.text;
    default:
      return null;
  }
}

function renderTable({ header, rows }: Tokens.Table, context: Context): ComponentChildren {
  const row = (cells: readonly Tokens.TableCell[]) => (
    <tr>
      {cells.map((cell) =>
        h(
          cell.header && cell.text !== '' ? 'th' : 'td',
          { style: { textAlign: cell.align } },
          renderAll(cell.tokens, context),
        ),
      )}
    </tr>
  );
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
    <div class="scrolling" tabIndex={0}>
      <table>
        <thead>{row(header)}</thead>
        <tbody>{rows.map(row)}</tbody>
      </table>
    </div>
  );
}

function renderLink(
  token: Tokens.Link | Tokens.Image,
  inner: ComponentChildren,
  { path, links, scrollTo }: Context,
): ComponentChildren {
  const link = resolveLink(decodeEntities(token.href), path);
  const label = token.text === '' ? token.href : inner;
  if (link !== undefined && 'url' in link)
    return (
      <a href={link.url} target="_blank" rel="noreferrer">
        {label}
      </a>
    );
  if (link === undefined || links === undefined) return label;
  if (token.type === 'image') return links.image(link.path, plainText(token));
  const scroll = (event: Event) => {
    event.preventDefault();
    scrollTo(link.anchor);
  };
  return (
    <a href={links.hrefOf(link.path, link.anchor)} onClick={link.path === path ? scroll : undefined}>
      {label}
    </a>
  );
}

function plainText(token: Token): string {
  if ('tokens' in token && token.tokens) return token.tokens.map(plainText).join('');
  return 'text' in token ? decodeEntities(token.text) : '';
}

/** The browser's parser sees one character reference at a time, and never a tag. */
function decodeEntities(text: string): string {
  return text.replace(
    /&#?\w+;/g,
    (entity) => new DOMParser().parseFromString(`<p>${entity}`, 'text/html').body.textContent,
  );
}
