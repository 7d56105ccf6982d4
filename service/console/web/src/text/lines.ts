/** Returns text as a textarea holds it. */
export const withLineFeeds = (text: string): string => text.replace(/\r\n?/g, '\n');

/** Applies one edit in a textarea to the stored text, whose other line endings remain as they are. */
export function applyEdit(stored: string, edited: string): string {
  if (!stored.includes('\r')) return edited;
  const shown = withLineFeeds(stored);
  const shorter = Math.min(shown.length, edited.length);
  let [head, tail] = [0, 0];
  while (head < shorter && shown[head] === edited[head]) head++;
  while (head + tail < shorter && shown.at(-1 - tail) === edited.at(-1 - tail)) tail++;
  const units = stored.match(/\r\n|[\s\S]/g) ?? [];
  const inserted = edited.slice(head, edited.length - tail).split('');
  const ending = /\r\n?|\n/.exec(stored)?.[0];
  return [
    ...units.slice(0, head),
    ...inserted.map((c) => (c === '\n' ? ending : c)),
    ...units.slice(shown.length - tail),
  ]
    .map((unit, i, all) => (unit === '\r' && all[i + 1] === '\n' ? '\r\n' : unit)) // two endings must not merge
    .join('');
}

/** Replaces line endings, tabs, and leading and trailing spaces with visible marks. */
export const withMarks = (text: string): string =>
  withLineFeeds(text)
    .replaceAll('\n', '↵')
    .replaceAll('\t', '⇥')
    .replace(/^ +| +$/g, (spaces) => '␣'.repeat(spaces.length));
