// What somebody has typed into a form. The page sends it itself: its policy lets no form go anywhere.

/** The fields by their names. */
export function submitted(event: Event): ReadonlyMap<string, string> {
  event.preventDefault();
  const fields = new FormData(event.currentTarget as HTMLFormElement);
  return new Map([...fields].map(([name, value]) => [name, String(value)]));
}
