// The head of every view: what it is, the way up, and what can be done here. After a change of place it gets the focus, so that
// a screen reader begins there.

import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { useTexts } from '../state/preferences.js';

export interface Crumb {
  readonly name: string;
  readonly href: string;
}

export interface PageHeadProps {
  readonly title: string;
  /** From the top down, without this place itself. */
  readonly above?: readonly Crumb[] | undefined;
  readonly children?: ComponentChildren;
}

export function PageHead({ title, above = [], children }: PageHeadProps) {
  const texts = useTexts();
  const heading = useRef<HTMLHeadingElement>(null);
  const place = [...above.map(({ name }) => name), title].join(' / ');
  useEffect(() => {
    document.title = `${title} · Cairn`;
    // Who types in a field or chooses a language goes on there.
    if (!document.activeElement?.matches('input, select')) heading.current?.focus({ preventScroll: true });
  }, [place]);
  return (
    <header class="page-head">
      <div class="place">
        {above.length > 0 && (
          <nav class="crumbs" aria-label={texts.files.path}>
            {above.map(({ name, href }) => (
              <span key={href}>
                <a href={href}>{name}</a>
                <span aria-hidden="true">/</span>
              </span>
            ))}
          </nav>
        )}
        <h1 ref={heading} tabIndex={-1}>
          {title}
        </h1>
      </div>
      <div class="actions">{children}</div>
    </header>
  );
}
