// This analysis only guides the editor. The server parses the text.

export interface Token {
  text: string;
  index: number;
}

export interface Statement {
  /** The range in the script, without the surrounding comments and the semicolon. */
  start: number;
  end: number;
  /** The tokens outside parentheses, and the outermost parentheses themselves. */
  tokens: Token[];
  /** The same tokens in uppercase. */
  words: string[];
}

/** Returns the tokens of a script without its comments, which can be nested. */
function* scan(script: string): Generator<Token> {
  const token =
    /--[^\r\n]*|\/\*|[eE]'(?:[^'\\]|\\[\s\S]|'')*'|(?:'[^']*')+|(?:"[^"]*")+|(\$(?:[\p{L}_][\p{L}\w]*)?\$)[\s\S]*?\1|[\p{L}\w][\p{L}\p{M}\w$]*|\S/gu;
  const delimiter = /\/\*|\*\//g;
  for (let index = 0, depth = 0; ; ) {
    const pattern = depth > 0 ? delimiter : token;
    pattern.lastIndex = index;
    const found = pattern.exec(script);
    if (!found) return;
    index = pattern.lastIndex;
    if (found[0] === '/*') depth++;
    else if (depth > 0) depth--;
    else if (!found[0].startsWith('--')) yield { text: found[0], index: found.index };
  }
}

/** Reports whether the words end between BEGIN ATOMIC and its END. */
function inRoutineBody(words: string[]): boolean {
  const text = words[0] === 'CREATE' ? words.join(' ') : '';
  return words.includes('ATOMIC') && text.includes(' BEGIN ATOMIC') && !/(;|BEGIN ATOMIC) END$/.test(text);
}

export function statements(script: string): Statement[] {
  const found: Statement[] = [];
  let current: Statement | undefined;
  let depth = 0;
  for (const { text, index } of scan(script)) {
    if (text === ';' && depth <= 0 && !inRoutineBody(current?.words ?? [])) {
      current = undefined;
      continue;
    }
    if (!current) {
      current = { start: index, end: index, tokens: [], words: [] };
      found.push(current);
    }
    current.end = index + text.length;
    if (text === ')') depth--;
    if (depth <= 0) {
      current.tokens.push({ text, index });
      current.words.push(text.toUpperCase());
    }
    if (text === '(') depth++;
  }
  return found;
}

/** Converts the position of an error, in code points from 1 within its statement, to an index. */
export function errorIndex(script: string, statement: number, position: number): number {
  const start = statements(script)[Math.max(statement - 1, 0)]?.start ?? 0;
  return start + [...script.slice(start)].slice(0, Math.max(position - 1, 0)).join('').length;
}

/** Reports whether a script drops something, or changes every row of a table. */
export function isDestructive(script: string): boolean {
  return statements(script).some(({ words, tokens, end }) => {
    const after = (i: number, to = end): string => script.slice(tokens[i]?.index, to).slice(tokens[i]?.text.length);
    if (words[0] === 'EXPLAIN') return /^ANALY[SZ]E$/.test(words[1] ?? '') && isDestructive(after(1));
    if (words[0] === 'EXECUTE') return words.includes('(') && isDestructive(after(words.indexOf('('), end - 1));
    const verb =
      words[0] === 'WITH'
        ? words.find((word, i) => words[i - 1] === ')' && /^(SELECT|INSERT|MERGE|UPDATE|DELETE)$/.test(word))
        : words[0];
    if (verb === 'UPDATE' || verb === 'DELETE') return !words.includes('WHERE');
    return verb === 'DROP' || verb === 'TRUNCATE' || (verb === 'ALTER' && words.includes('DROP'));
  });
}
