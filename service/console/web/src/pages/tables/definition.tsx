import type { ReactNode } from 'react';
import { useViewStates } from '../../api/catalog';
import { useRows } from '../../api/poll';
import { count, duration } from '../../text/format';
import { fullName, literal, qualified } from '../../text/sql';
import { Code } from '../../ui/code';
import { Card, Scroll } from '../../ui/layout';
import { List } from '../../ui/list';
import { Badge, Loaded } from '../../ui/status';
import type { TableProps } from './browse';

interface Constraint {
  name: string;
  definition: string;
  validated: boolean;
}

function Constraints({ table }: Pick<TableProps, 'table'>): ReactNode {
  const constraints = useRows<Constraint>(
    `SELECT * FROM system.constraints
     WHERE namespace = ${literal(table.schema)} AND "table" = ${literal(table.name)} ORDER BY name`,
    { every: 10_000 },
  ).data;
  if (!constraints?.length) return null;
  return (
    <Card title="Constraints">
      <List
        rows={constraints}
        columns={{
          Name: ({ name }) => <strong>{name}</strong>,
          Definition: ({ definition, validated }) => (
            <p>
              <code>{definition}</code> {!validated && <Badge>not validated</Badge>}
            </p>
          ),
        }}
      />
    </Card>
  );
}

export function Definition({ table, columns }: TableProps): ReactNode {
  const states = useViewStates().data?.filter((view) => fullName(view) === fullName(table)) ?? [];
  const statements = useRows<{ statement: string }>(`SHOW CREATE TABLE ${qualified(table)}`, { every: 10_000 });
  return (
    <Scroll>
      {states.length > 0 && (
        <Card title="Maintenance">
          <List
            rows={states}
            columns={{
              State: (view) => (
                <p>
                  <Badge>{view.state}</Badge> {view.message}
                </p>
              ),
              Lag: (view) => duration(view.lag_seconds ?? 0),
              Rows: (view) => count(view.rows ?? 0),
              'Rows with errors': (view) => count(view.errors ?? 0),
            }}
          />
        </Card>
      )}
      <Card title="Columns">
        <List
          rows={columns}
          columns={{
            Name: (column) => <strong>{column.name}</strong>,
            Type: (column) => <code>{column.type}</code>,
            Default: (column) => <code>{column.default}</code>,
            Constraints: ({ key, nullable, check }) => (
              <>
                {key ? <span className="badge good">primary key</span> : !nullable && <Badge>not null</Badge>}
                <code>{check}</code>
              </>
            ),
          }}
        />
      </Card>
      <Constraints table={table} />
      <Card title="SQL">
        <Loaded from={statements}>
          {(rows) => <Code label="the definition">{rows.map(({ statement }) => `${statement};`).join('\n')}</Code>}
        </Loaded>
      </Card>
    </Scroll>
  );
}
