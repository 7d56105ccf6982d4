const compactFormat = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

export const compact = (n: number): string => compactFormat.format(n);
export const count = (n: number | bigint): string => n.toLocaleString('en');
export const plural = (n: number | bigint, noun: string): string => `${count(n)} ${noun}${Number(n) === 1 ? '' : 's'}`;
export const rate = (n: number): string => `${compact(Math.round(n * 10) / 10)}/s`;

/** Shortens a timestamp of the server to whole seconds. */
export const time = (iso: string | null): string => iso?.slice(0, 19).replace('T', ' ') ?? '';

export function bytes(n: number): string {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(n, 1)) / 3));
  return `${Number((n / 1000 ** power).toPrecision(3))} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

export function duration(seconds: number): string {
  if (seconds < 1) return `${Number((seconds * 1000).toPrecision(2))} ms`;
  if (seconds < 120) return `${compact(seconds)} s`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}
