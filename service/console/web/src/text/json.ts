// These functions take JSON apart as text. JSON.parse would round numbers.

const token = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]/g;

export function isJSON(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Returns the elements of a valid JSON array, or the alternating names and values of an object. */
export function parts(json: string): string[] {
  const found: string[] = [];
  let depth = 0;
  let start = 0;
  for (const { 0: mark, index } of json.matchAll(token)) {
    if (mark === '[' || mark === '{') {
      if (++depth === 1) start = index + 1;
    } else if (mark.length === 1) {
      if (depth === 1) {
        const part = json.slice(start, index).trim();
        if (part) found.push(part);
        start = index + 1;
      }
      if (mark === ']' || mark === '}') depth--;
    }
  }
  return found;
}

/** Returns the JSON text of each member of a valid JSON object. */
export function members(json: string): Map<string, string> {
  const all = parts(json);
  return new Map(all.flatMap((name, i) => (i % 2 ? [] : [[JSON.parse(name), all[i + 1] ?? 'null']])));
}

/** Returns the contents of a JSON string, null for null, and any other value unchanged. */
export function unquote(json: string): string | null {
  return json === 'null' || json.startsWith('"') ? JSON.parse(json) : json;
}

/** Indents a JSON array or object. Other text is returned unchanged. */
export function pretty(text: string): string {
  return isJSON(text) && /^\s*[[{]/.test(text) ? indent(text.trim(), '\n') : text;
}

function indent(json: string, margin: string): string {
  if (!/^[[{]/.test(json) || json.length < 48 || margin.length > 40) return json;
  const inner = `${margin}  `;
  const isObject = json.startsWith('{');
  const body = parts(json).map((part, i) => (isObject && i % 2 ? ': ' : (i ? ',' : '') + inner) + indent(part, inner));
  return json[0] + body.join('') + margin + json.at(-1);
}
