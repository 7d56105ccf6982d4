import assert from 'node:assert/strict';
import { test } from 'node:test';
import { infer, type Spelling } from '../src/file/infer';
import { type Layout, readSheet } from '../src/file/sheet';

function read(content: string | Buffer, options: Layout & Spelling = {}): string[] {
  return infer(readSheet(Buffer.from(content), options), options).map(
    ({ name, type, cells }) => `${name} ${type} ${cells.map(String).join('|')}`,
  );
}

test('the usual spellings of a file give the same table', () => {
  const plain = 'zip,city,price,day\n01067,Köln,1234.50,2026-01-31\n10115,"A, ""B""",,2026-02-01\n';
  const objects = [
    '{"zip":"01067","city":"Köln","price":1234.50,"day":"2026-01-31"}',
    '{"zip":"10115","city":"A, \\"B\\"","day":"2026-02-01"}',
  ];
  const files = [
    plain,
    `\ufeff${plain}`,
    plain.replaceAll('\n', '\r'),
    plain.replace('\n', '\r\n'),
    plain.replaceAll('\n', ',\n,,,,\n\n'),
    `Prices,,,\n${plain}`,
    `Prices\n${plain}`,
    `sep=,\n${plain}`,
    `Prices,,,\n\n${plain}`,
    plain.replace(',,', ',N/A,'),
    plain.replace(/,(?! )/g, ', '),
    plain.replace('2026-01-31', '31 Jan 2026').replace('2026-02-01', '"February 1, 2026"'),
    plain.replace('1234.50', '"1,234.50"'),
    Buffer.from(plain, 'latin1'),
    Buffer.from(plain, 'utf16le'),
    Buffer.from(`\ufeff${plain}`, 'utf16le').swap16(),
    'ZIP; City ;Price;Day\n01067;Köln;1.234,50;31.01.2026\n10115;A, "B";;01.02.2026',
    'zip\tcity\tprice\tday\n01067\tKöln\t1234.50\t1/31/2026\n10115\tA, "B"\t\t2/1/2026',
    objects.join('\r\n'),
    `[${objects}]`,
    `{"data": [${objects}]}`,
  ];
  for (const file of files) {
    assert.deepEqual(
      [file, ...read(file)],
      [
        file,
        'zip TEXT 01067|10115',
        'city TEXT Köln|A, "B"',
        'price DECIMAL(18,2) 1234.50|null',
        'day DATE 2026-01-31|2026-02-01',
      ],
    );
  }
});

test('a value keeps all its digits, and an ambiguous one stays text', () => {
  const types = {
    BIGINT: ['9223372036854775807'],
    'DECIMAL(38,0)': ['9223372036854775808'],
    'DECIMAL(38,20)': ['1.10000000000000000001'],
    DOUBLE: ['1.5e-7'],
    TIMESTAMPTZ: ['2026-01-31T10:00:00+02:00'],
    TEXT: [
      '007',
      '+4912',
      '32E01',
      '1.234',
      '1,234',
      '01/02/2026',
      '2026-02-30',
      'NA',
      '1'.repeat(40),
      '1.5e999',
      '2026-01-31T10:00:00.123456789Z',
    ],
  };
  for (const [type, values] of Object.entries(types))
    for (const value of values) assert.equal(read(`a;b\n${value};x`)[0], `a ${type} ${value}`);
  assert.deepEqual(read('1.234;01/02/2026', { decimal: ',', dates: 'dmy', header: '0' }), [
    'column_1 BIGINT 1234',
    'column_2 DATE 2026-02-01',
  ]);
  assert.deepEqual(read('a\n(7.25)\n1.50-'), ['a DECIMAL(18,2) -7.25|-1.50']);
  assert.deepEqual(read('{"a":{"n":9007199254740993},"A":""}'), ['a JSON {"n":9007199254740993}', 'a_2 TEXT ']);
});

test('an unreadable file is refused with the cause', () => {
  const causes = {
    '': /no rows/,
    'a,b\n': /no rows/,
    'a,b\n1,2\n3': /Row 3 has 1 cell/,
    'a,b\n1,2,3': /Row 2 has 3 cells/,
    'a,b\n1,"2': /Row 2 has unbalanced quotes/,
    'PK\x03\x04': /Excel/,
    '{"a":1}\n{"a":': /Line 2 is not valid JSON/,
    '[1]': /not a JSON object/,
  };
  for (const [file, cause] of Object.entries(causes)) assert.throws(() => read(file), cause);
});

test('an ambiguous file loses no row, or has a warning', () => {
  assert.equal(read('name,,\nann,london,x\nbob,paris,y\n')[0], 'name TEXT ann|bob');
  assert.deepEqual(read('name\nSmith; J\n\n""\nLee; K\n'), ['name TEXT Smith; J|Lee; K']);
  assert.deepEqual(read('Title\na;b\nx;y', { header: '2' }), ['a TEXT x', 'b TEXT y']);
  assert.match(readSheet(Buffer.from('id\tt\n1\t"5 disk\n2\tb\n3\t7"\n')).notes.join(), /row 2 spans lines/);
  assert.match(infer(readSheet(Buffer.from('v\n1.10\n1.1')))[0]?.note ?? '', /become the same number/);
});
