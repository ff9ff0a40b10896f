// The title, breadcrumbs and actions of a view. The title takes the focus after navigation, for screen readers.

import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { useTexts } from '../state/preferences.js';

export interface Crumb {
  readonly name: string;
  readonly href: string;
}

export interface PageHeadProps {
  readonly title: string;
  /** Breadcrumbs from the root down, excluding the current view. */
  readonly above?: readonly Crumb[] | undefined;
  readonly children?: ComponentChildren;
}

export function PageHead({ title, above = [], children }: PageHeadProps) {
  const texts = useTexts();
  const heading = useRef<HTMLHeadingElement>(null);
  const path = [...above.map(({ name }) => name), title].join(' / ');
  useEffect(() => {
    document.title = `${title} · Cairn`;
    // Do not take the focus from an input field or the language selector.
    if (!document.activeElement?.matches('input, select')) heading.current?.focus({ preventScroll: true });
  }, [path]);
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
