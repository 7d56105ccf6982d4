// Each reader returns a value as the server reads it, or undefined if that would lose information.

export type Reader = (text: string) => string | undefined;

export const readBoolean: Reader = (text) => (/^(true|false)$/i.test(text) ? text.toLowerCase() : undefined);

/** Reads numbers with a decimal separator. Codes such as 007, +4912 and 32E01 are not numbers. */
export function numberReader(decimal: string): Reader {
  const groups = `[${decimal === '.' ? ',' : '.'}'’\u00a0\u202f]`;
  const pattern = new RegExp(
    `^([-−]?)(0|[1-9]\\d*|[1-9]\\d{0,2}(?:${groups}\\d{3})+|[1-9]\\d{0,2}(?: \\d{3})+(?=[.,])|(?=[.,]))(?:[${decimal}](\\d+))?([eE][-+]?\\d+)?$`,
  );
  return (text) => {
    const [found, sign, whole = '', fraction, exponent = ''] =
      pattern.exec(text.replace(/^\((.+[.,]\d+)\)$|^(.+[.,]\d+)-$/, '-$1$2')) ?? [];
    if (!found || (!fraction && /^e\d/i.test(exponent))) return undefined;
    return `${sign ? '-' : ''}${whole.replace(/\D/g, '') || '0'}${fraction ? `.${fraction}` : ''}${exponent}`;
  };
}

/** Returns a type that holds all numbers exactly, if there is one. */
export function numberType(numbers: string[]): string | undefined {
  let [digits, scale] = [0, 0];
  for (const number of numbers) {
    const [whole = '', fraction = ''] = number.replace('-', '').split('.');
    digits = Math.max(digits, /e/i.test(number) ? Infinity : whole.length);
    scale = Math.max(scale, fraction.length);
  }
  if (
    scale === 0 &&
    (digits < 19 || (digits === 19 && numbers.every((number) => BigInt.asIntN(64, BigInt(number)) === BigInt(number))))
  )
    return 'BIGINT';
  if (digits + scale <= 38) return `DECIMAL(${digits + scale <= 14 ? 18 : 38},${scale})`;
  const significant = (number: string): string => number.replace(/e.*|[-.]/gi, '').replace(/^0+|0+$/g, '');
  return numbers.every((number) => significant(String(Number(number))) === significant(number)) ? 'DOUBLE' : undefined;
}

const moment =
  /^(\d{4}|\d\d?)[-/.](\d\d?)[-/.](\d{4}|\d\d?)(?:[T ](\d\d?):([0-5]\d)(:[0-5]\d(?:\.\d{1,6})?)? ?([AP]M)? ?(Z|UTC|[-+][01]\d(?::?[0-5]\d)?)?)?$/i;

const months = 'january february march april may june july august september october november december'.split(' ');

/** Converts "31 Jan 2026" and "January 31, 2026" to "2026-1-31". */
function withNumericMonth(text: string): string {
  return text
    .replace(/^([a-z]{3,}) (\d\d?),? /i, '$2 $1 ')
    .replace(
      /^(\d\d?)[ -]([a-z]{3,})[ -](\d{4})\b/i,
      (_, day, name, year) => `${year}-${months.findIndex((month) => month.startsWith(name.toLowerCase())) + 1}-${day}`,
    );
}

/** Reads dates and timestamps. The order, dmy or mdy, applies if the year comes last. */
export function dateReader(order: string): Reader {
  const two = (n: string | number): string => String(n).padStart(2, '0');
  return (text) => {
    const [, a = '', b = '', c = '', hour, minute, second = ':00', half, zone = ''] =
      moment.exec(withNumericMonth(text)) ?? [];
    const [year, month, day] = a.length === 4 ? [a, b, c] : order === 'dmy' ? [c, b, a] : [c, a, b];
    const date = `${year}-${two(month)}-${two(day)}`;
    if (Number(year) < 1000 || !new Date(date).toJSON()?.startsWith(date) || Number(hour) > (half ? 12 : 23))
      return undefined;
    if (!hour) return date;
    const hours = half ? (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0) : hour;
    return `${date}T${two(hours)}:${minute}${second}${zone.replace(/utc|z/i, 'Z')}`;
  };
}

/** Returns the type of dates and timestamps, unless only some of them have a time zone. */
export function dateType(dates: string[]): string | undefined {
  const zoned = dates.filter((date) => /T.*[-+Z]/.test(date)).length;
  if (zoned > 0) return zoned === dates.length ? 'TIMESTAMPTZ' : undefined;
  return dates.some((date) => date.includes('T')) ? 'TIMESTAMP' : 'DATE';
}
