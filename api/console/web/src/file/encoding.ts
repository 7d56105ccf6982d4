export const encodings = [
  'utf-8',
  'utf-16le',
  'utf-16be',
  'windows-1250',
  'windows-1251',
  'windows-1252',
  'windows-1256',
  'macintosh',
  'shift_jis',
  'gb18030',
  'big5',
  'euc-kr',
];

const signatures = Object.entries({
  'PK\x03\x04': 'an Excel or ZIP',
  '\xd0\xcf\x11\xe0': 'an Excel',
  'PAR1\x15': 'a Parquet',
  ARROW1: 'an Arrow',
  '\x1f\x8b': 'a gzip',
});

function detect([first, second]: Uint8Array): string {
  if ((first === 0xff && second === 0xfe) || second === 0) return 'utf-16le';
  return (first === 0xfe && second === 0xff) || first === 0 ? 'utf-16be' : 'utf-8';
}

/** Returns the text of a file, with a note if its encoding is a guess. */
export function decode(content: Uint8Array, chosen?: string): { text: string; notes: string[] } {
  const start = String.fromCharCode(...content.slice(0, 8));
  const binary = signatures.find(([signature]) => start.startsWith(signature));
  if (binary) throw new Error(`This is ${binary[1]} file. Save it as CSV, or use kalam load.`);
  const encoding = chosen || detect(content);
  const notes: string[] = [];
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(content);
  } catch {
    if (chosen || encoding !== 'utf-8') throw new Error(`The file is not valid ${encoding}. Choose another encoding.`);
    text = new TextDecoder('windows-1252').decode(content);
    notes.push(
      `The file is not UTF-8, so it is read as windows-1252. If "${/\w{0,20}\P{ASCII}\p{L}{0,20}/u.exec(text)?.[0]}" is wrong, choose another encoding.`,
    );
  }
  if (text.includes('\0')) throw new Error('The file is binary, or has an unsupported encoding such as UTF-32.');
  return { text, notes };
}
