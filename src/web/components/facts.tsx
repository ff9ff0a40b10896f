// What is known of one thing: names with their values.

import type { ComponentChildren } from 'preact';

export function Facts({ children }: { readonly children: ComponentChildren }) {
  return <dl class="facts">{children}</dl>;
}

export interface FactProps {
  readonly name: string;
  /** A fact that is not known is left out. */
  readonly children: ComponentChildren;
}

export function Fact({ name, children }: FactProps) {
  if (children == null || children === '' || children === false) return null;
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}
