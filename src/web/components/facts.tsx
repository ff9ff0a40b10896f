// A description list of an object's properties.

import type { ComponentChildren } from 'preact';

export function Facts({ children }: { readonly children: ComponentChildren }) {
  return <dl class="facts">{children}</dl>;
}

export interface FactProps {
  readonly name: string;
  /** The row is omitted if this is empty. */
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
