// Decorative icons for list entries. The adjacent text carries the same information.

const paths = {
  folder: 'M1.5 4h4.6l1.6 1.8h6.8v7.2h-13z',
  file: 'M3.5 1.5h5.7l3.3 3.3v9.7h-9zM9 1.7v3.3h3.3',
  text: 'M3.5 1.5h5.7l3.3 3.3v9.7h-9zM5.7 6.5h4.6M5.7 9h4.6M5.7 11.5h3',
  image: 'M1.5 3h13v10h-13zM1.5 11l3.8-3.8 3.7 3.8 2-1.8 3.5 3M10.5 5.8h1v1h-1z',
  audio: 'M6 12v-8.5l7-1.5v8.5M6 12a1.8 1.8 0 1 1 0-.1M13 10.5a1.8 1.8 0 1 1 0-.1',
  video: 'M1.5 3h13v10h-13zM6.5 5.7v4.6l3.8-2.3z',
  link: 'M6.5 9.5l3-3M7 4.8l1.2-1.2a2.6 2.6 0 0 1 3.7 3.7l-1.2 1.2M9 11.2l-1.2 1.2a2.6 2.6 0 0 1-3.7-3.7l1.2-1.2',
  tree: 'M8 5v3.5M3.5 11.5v-3h9v3M6.5 2h3v3h-3zM2 11.5h3v2.5h-3zM11 11.5h3v2.5h-3z',
  blob: 'M8 1.5l5.5 3.2v6.6l-5.5 3.2-5.5-3.2v-6.6zM2.5 4.7l5.5 3.3 5.5-3.3M8 8v6.5',
} as const;

export type IconName = keyof typeof paths;

export function Icon({ name }: { readonly name: IconName }) {
  return (
    <svg class={name === 'folder' ? 'icon filled' : 'icon'} viewBox="0 0 16 16" aria-hidden="true">
      <path d={paths[name]} />
    </svg>
  );
}
