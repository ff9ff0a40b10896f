// A row of headline figures.

import type { ComponentChildren } from 'preact';

export function Tiles({ children }: { readonly children: ComponentChildren }) {
  return <dl class="tiles">{children}</dl>;
}

export interface TileProps {
  readonly name: string;
  /** Undefined if it is unknown. */
  readonly value: string | undefined;
  /** What the figure means, or why it is unknown. */
  readonly children?: ComponentChildren;
}

export function Tile({ name, value = '–', children }: TileProps) {
  return (
    <div class="card">
      <dt>{name}</dt>
      <dd>
        <strong>{value}</strong> {children}
      </dd>
    </div>
  );
}
