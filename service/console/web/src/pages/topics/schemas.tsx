import { Braces } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { useRelations } from '../../api/catalog';
import { request } from '../../api/http';
import { usePoll } from '../../api/poll';
import { pretty } from '../../text/json';
import { fullName } from '../../text/sql';
import { Code } from '../../ui/code';
import { Button, Check, Select } from '../../ui/controls';
import { Card, Scroll } from '../../ui/layout';
import { List } from '../../ui/list';
import { Dialog, open } from '../../ui/overlays';
import { Badge, Empty, Loaded } from '../../ui/status';

function useRegistry<T>(path: string): ReturnType<typeof usePoll<T>> {
  return usePoll(path, (signal) => request<T>(`/schema-registry${path}`, { signal }), { every: 10_000 });
}

function Subject({ subject }: { subject: string }): ReactNode {
  const path = `/subjects/${encodeURIComponent(subject)}/versions`;
  const [version, setVersion] = useState('latest');
  const versions = useRegistry<number[]>(path).data ?? [];
  const found = useRegistry<{ id: number; schemaType?: string; schema: string }>(`${path}/${version}`);
  return (
    <Dialog title={subject} shape="drawer">
      <div className="stack scroll padded">
        <Select
          label="Version"
          options={['latest', ...versions.map(String).reverse()]}
          value={version}
          onChange={(event) => setVersion(event.target.value)}
        />
        <Loaded from={found}>
          {({ id, schemaType = 'AVRO', schema }) => (
            <>
              <p>
                <Badge>{schemaType}</Badge> <small>Schema ID {id}</small>
              </p>
              <Code label="the schema">{pretty(schema)}</Code>
            </>
          )}
        </Loaded>
      </div>
    </Dialog>
  );
}

export function Schemas(): ReactNode {
  const [all, setAll] = useState(false);
  const tables = new Set(useRelations().data?.map(fullName));
  const describe = (subject: string) => ({
    subject,
    generated: tables.has(subject.replace(/(\.protobuf|\.jsonschema)?-(key|value)$/, '')),
  });
  return (
    <Scroll>
      <Card
        title="Subjects"
        action={<Check label="Include the schemas of tables" checked={all} onChange={() => setAll(!all)} />}
      >
        <Loaded from={useRegistry<string[]>('/subjects')}>
          {(subjects) => (
            <List
              rows={subjects.map(describe).filter(({ generated }) => all || !generated)}
              columns={{
                Subject: (row) => <strong>{row.subject}</strong>,
                Origin: (row) => (row.generated ? 'Generated from a table' : 'Registered by a client'),
              }}
              actions={({ subject }) => <Button onClick={() => open(<Subject subject={subject} />)}>Show</Button>}
              empty={
                <Empty icon={Braces} title="No registered schemas">
                  Producers register Avro, Protobuf and JSON schemas at <code>/schema-registry</code>.
                </Empty>
              }
            />
          )}
        </Loaded>
      </Card>
    </Scroll>
  );
}
