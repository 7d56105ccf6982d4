import { Plus, Table2, Trash2, Upload } from 'lucide-react';
import { type DragEvent, type ReactNode, useState } from 'react';
import { type Relation, useColumns, useRelations, useSchemas } from '../../api/catalog';
import { cache } from '../../api/poll';
import { may, useMe } from '../../api/session';
import { go, href, useRoute } from '../../route';
import { fullName, qualified } from '../../text/sql';
import { Button, IconButton, Input } from '../../ui/controls';
import type { Fields } from '../../ui/form';
import { Header, Picker, Tabs } from '../../ui/layout';
import { execute, FormDialog, open, toast } from '../../ui/overlays';
import { Badge, Empty, Loaded } from '../../ui/status';
import { Browse } from './browse';
import { NewTable } from './create';
import { Definition } from './definition';
import { Import } from './import';
import { Snippets } from './snippets';

function Drop({ table }: { table: Relation }): ReactNode {
  async function drop(form: Fields): Promise<void> {
    if (form.text('name') !== table.name) throw new Error(`Type ${table.name} to confirm.`);
    await execute(
      `DROP ${/view|queue/.test(table.kind) ? table.kind : 'TABLE'} ${qualified(table)}`,
      `Dropped ${fullName(table)}`,
    );
    go('tables');
    // The table must leave the screen before its rows are refreshed.
    await cache.refetchQueries({ queryKey: ['relations'] });
    await new Promise(requestAnimationFrame);
  }
  return (
    <FormDialog title={`Drop the ${table.kind}?`} action="Drop" danger run={drop}>
      <p>
        <strong>{table.name}</strong> and its history are deleted. Only a table can be restored, with UNDROP TABLE and
        for a limited time.
      </p>
      <Input label="Type its name to confirm" name="name" required />
    </FormDialog>
  );
}

function Table({ table }: { table: Relation }): ReactNode {
  const { params } = useRoute();
  const { tab = '' } = params;
  const name = fullName(table);
  const owns = may(useMe(), 'OWNER', table);
  return (
    <div className="pane">
      <Header title={name} note={<Badge>{table.kind}</Badge>}>
        {owns && (
          <IconButton icon={Trash2} label={`Drop the ${table.kind}`} onClick={() => open(<Drop table={table} />)} />
        )}
      </Header>
      <Tabs
        tabs={{ '': 'Rows', definition: 'Definition', code: 'Code' }}
        current={tab}
        link={(tab) => href('tables', { ...params, name, tab })}
      />
      <Loaded from={useColumns(table)}>
        {(columns) => {
          const Section = tab === 'definition' ? Definition : tab === 'code' ? Snippets : Browse;
          return <Section table={table} columns={columns} />;
        }}
      </Loaded>
    </div>
  );
}

export default function Tables(): ReactNode {
  const { name } = useRoute().params;
  const me = useMe();
  const schemas = useSchemas().filter((schema) => schema !== 'kafka' && may(me, 'CREATE', { schema }));
  const [dropping, setDropping] = useState(false);
  function drag(event: DragEvent): void {
    if (!event.dataTransfer.types.includes('Files')) return;
    event.preventDefault();
    setDropping(event.type === 'dragover');
    if (event.type !== 'drop') return;
    const { files } = event.dataTransfer;
    if (schemas.length === 0) toast('You need the CREATE privilege on a schema to import a file.');
    else if (files.length > 1) toast('Drop one file at a time.');
    else open(<Import schemas={schemas} dropped={files[0]} />);
  }
  const buttons = schemas.length > 0 && (
    <>
      <Button icon={Plus} onClick={() => open(<NewTable schemas={schemas} />)}>
        New table
      </Button>
      <Button icon={Upload} onClick={() => open(<Import schemas={schemas} />)}>
        Import
      </Button>
    </>
  );
  return (
    <section
      aria-label="Tables"
      className={dropping ? 'split dropping' : 'split'}
      onDragOver={drag}
      onDragLeave={drag}
      onDrop={drag}
    >
      <Loaded from={useRelations()}>
        {(relations) => {
          const tables = relations.filter(
            (relation) => !/topic|queue/.test(relation.kind) || fullName(relation) === name,
          );
          const table = name ? tables.find((relation) => fullName(relation) === name) : tables[0];
          if (tables.length === 0)
            return (
              <div className="pane">
                <Header title="Tables" />
                <Empty icon={Table2} title="No tables yet" action={buttons}>
                  {buttons
                    ? 'Create a table, or drop a CSV, TSV or JSON file here.'
                    : 'Tables appear here when you have a privilege on them.'}
                </Empty>
              </div>
            );
          return (
            <>
              <Picker page="tables" relations={tables} current={table}>
                {buttons && <div className="row">{buttons}</div>}
              </Picker>
              {table ? <Table key={fullName(table)} table={table} /> : <Empty title={`${name} was not found`} />}
            </>
          );
        }}
      </Loaded>
    </section>
  );
}
