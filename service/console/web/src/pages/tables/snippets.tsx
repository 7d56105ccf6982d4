import { type ReactNode, useState } from 'react';
import { rowsPath } from '../../api/data';
import { address, request, token } from '../../api/http';
import { usePoll } from '../../api/poll';
import { type Me, may, useMe } from '../../api/session';
import { fullName, isNumeric, qualified } from '../../text/sql';
import { Code } from '../../ui/code';
import { Segments } from '../../ui/controls';
import { Card, Scroll } from '../../ui/layout';
import type { TableProps } from './browse';

const json = JSON.stringify;
const shell = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;

/** A string literal of JavaScript and Python, or with backquotes one of Go. */
const quoted = (text: string, quote = "'"): string => (/['`\\\p{C}]/u.test(text) ? json(text) : quote + text + quote);

const samples: [RegExp, string][] = [
  [/\[]$/, '[]'],
  [/^JSON/, '{}'],
  [/^BOOLEAN/, '"true"'],
  [/^DATE/, '"2026-01-31"'],
  [/^TIMESTAMPTZ/, '"2026-01-31T12:00:00Z"'],
  [/^TIMESTAMP/, '"2026-01-31T12:00:00"'],
  [/^TIME/, '"12:00:00"'],
  [/^UUID/, '"0190a5c2-7b1e-7c3d-8e4f-5a6b7c8d9e0f"'],
  [/^BLOB/, '"aGk="'],
  [/CHAR/, '"a"'],
];

type Steps = Partial<Record<'Connect' | 'Write' | 'Read' | 'Subscribe', string>>;

function snippets({ table, columns }: TableProps, broker: string, me: Me): Record<string, Steps> {
  const name = fullName(table);
  const all = `SELECT * FROM ${qualified(table)}`;
  const some = `${all} LIMIT 10`;
  const sample = (type: string): string =>
    samples.find(([pattern]) => pattern.test(type))?.[1] ?? (isNumeric(type) ? '1' : '"text"');
  const row = `{${columns
    .filter((column) => !column.default)
    .map((column) => `${json(column.name)}: ${sample(column.type)}`)
    .join(', ')}}`;
  const auth = (code: string): string => (token ? code : '');
  const curl = `curl${auth(' -H "Authorization: Bearer $KALAM_TOKEN"')}`;
  const sasl = auth(
    ` -X security.protocol=SASL_${location.protocol === 'https:' ? 'SSL' : 'PLAINTEXT'} -X sasl.mechanism=PLAIN -X sasl.username=token -X sasl.password="$KALAM_TOKEN"`,
  );
  const kcat = `kcat -b ${shell(broker)}${sasl} -t ${shell(table.kind === 'topic' ? table.name : name)}`;
  const database = `postgresql://${token ? 'token' : encodeURIComponent(me.user)}@${location.hostname}:${me.postgres_port}/kalam`;
  const relation = qualified({ name: table.name, schema: table.schema === 'default' ? 'public' : table.schema });
  const connect = `import { Client } from 'kalam-link';\n\nconst client = new Client(${quoted(address)}${auth(', { token }')});`;
  const insert = `await client.table(${quoted(name)}).insert(${row});`;
  const loop = (item: string, source: string): string =>
    `for ${item}, err := range ${source} {\n\tif err != nil {\n\t\treturn err\n\t}\n\tfmt.Println(${item})\n}`;
  return {
    JavaScript: {
      Connect: connect,
      Write: insert,
      Read: `const { rows } = await client.query(${quoted(some)});\nconsole.log(rows);`,
      Subscribe: `const live = client.live(${quoted(all)});\nlive.subscribe(({ rows, status }) => console.log(status, rows));`,
    },
    React: {
      Connect: `import { useLiveQuery } from 'kalam-link/react'; // or /vue, /svelte\n${connect}`,
      Write: insert,
      Subscribe: `function Rows() {\n  const { rows, status } = useLiveQuery(client, ${quoted(all)});\n  return <p>{rows.length} rows, {status}</p>;\n}`,
    },
    Python: {
      Connect: `from kalam_link import Client\n\nclient = Client(${quoted(address)}${auth(', token=token')})`,
      Write: `client.table(${quoted(name)}).insert([${row}])`,
      Read: `for row in client.query(${quoted(some)}):\n    print(row)`,
      Subscribe: `for event in client.subscribe(${quoted(all)}):\n    print(event)`,
    },
    Go: {
      Connect: `// import "kalamlog.dev/kalam/link"\nclient, err := link.New(${json(address)}${auth(', link.Token(token)')})\nif err != nil {\n\treturn err\n}`,
      Write: `row := json.RawMessage(${quoted(row, '`')}) // or a struct\nif _, err := client.Table(${json(name)}).Insert(ctx, row); err != nil {\n\treturn err\n}`,
      Read: loop('row', `link.Each[map[string]any](client.Query(ctx, ${quoted(some, '`')}))`),
      Subscribe: loop('event', `client.Subscribe(ctx, ${quoted(all, '`')}).Events()`),
    },
    curl: {
      Write: `${curl} ${shell(address + rowsPath(table))} \\\n  -d ${shell(row)}`,
      Read: `${curl} ${shell(`${address}/v1/sql`)} \\\n  -d ${shell(json({ sql: some }))}`,
      Subscribe: `${curl} -N ${shell(`${address}/v1/subscribe`)} \\\n  -d ${shell(json({ sql: all }))}`,
    },
    Shell: {
      Connect: `export KALAM_URL=${shell(address)}`,
      Read: `kalam sql -c ${shell(some)}`,
      Subscribe: `kalam subscribe ${shell(all)}`,
    },
    Kafka: { Write: `printf '%s\\n' ${shell(row)} |\n  ${kcat} -P`, Subscribe: `${kcat} -C` },
    ...(me.postgres_port && {
      PostgreSQL: {
        Connect: `export DATABASE_URL=${shell(database)}${auth('\nexport PGPASSWORD="$KALAM_TOKEN"')}`,
        Read: `psql "$DATABASE_URL" -c ${shell(`SELECT * FROM ${relation} LIMIT 10`)}`,
      },
    }),
  };
}

export function Snippets(props: TableProps): ReactNode {
  const [language, setLanguage] = useState('JavaScript');
  const me = useMe();
  const cluster = usePoll(
    may(me, 'MONITOR') && 'cluster',
    (signal) => request<{ nodes: { kafka?: string }[] }>('/v1/cluster', { signal }),
    { every: 60_000 },
  );
  const all = snippets(props, cluster.data?.nodes[0]?.kafka ?? `${location.hostname}:9092`, me);
  const { kind } = props.table;
  const applies = (step: string): boolean =>
    !(step === 'Write' && /view|queue|topic/.test(kind)) && !(step === 'Subscribe' && kind === 'view');
  return (
    <Scroll>
      <div className="row">
        <Segments
          label="Client"
          options={Object.keys(all).filter((name) => kind !== 'view' || all[name]?.Read)}
          value={language}
          onChange={setLanguage}
        />
        {token && (
          <span className="muted">
            The code needs <a href="#/access?tab=tokens">a token</a>, in a shell as <code>KALAM_TOKEN</code>.
          </span>
        )}
      </div>
      {Object.entries(all[language] ?? {})
        .filter(([step]) => applies(step))
        .map(([step, code]) => (
          <Card key={step} title={step}>
            <Code label="the code">{code}</Code>
          </Card>
        ))}
    </Scroll>
  );
}
