// A debounced search field that filters a list.

import { useEffect, useState } from 'preact/hooks';
import { systemClock } from '../../base/clock.js';

const pauseMilliseconds = 200;

export interface SearchFieldProps {
  readonly label: string;
  readonly onSearch: (text: string) => void;
}

export function SearchField({ label, onSearch }: SearchFieldProps) {
  const [text, setText] = useState('');
  useEffect(() => systemClock.after(pauseMilliseconds, () => onSearch(text)), [text]);
  return (
    <input
      type="search"
      value={text}
      placeholder={label}
      aria-label={label}
      spellcheck={false}
      onInput={({ currentTarget }) => setText(currentTarget.value)}
    />
  );
}
