import { HardDrive, Waves } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { useRows } from '../api/poll';
import { useMe } from '../api/session';
import { bytes, count, time } from '../text/format';
import { literal } from '../text/sql';
import { Code } from '../ui/code';
import { Segments } from '../ui/controls';
import { Card, Header, Scroll } from '../ui/layout';
import { List } from '../ui/list';
import { Badge, Empty, Loaded } from '../ui/status';

const catalog = new URL('../iceberg', location.href).href;

const attachCommands: Record<string, string> = {
  DuckDB: `ATTACH '' AS kalam (TYPE iceberg, ENDPOINT ${literal(catalog)}, TOKEN '<token>');`,
  PyIceberg: `from pyiceberg.catalog import load_catalog

kalam = load_catalog("kalam", uri="${catalog}", token="<token>")`,
  Spark: `spark.sql.catalog.kalam org.apache.iceberg.spark.SparkCatalog
spark.sql.catalog.kalam.type rest
spark.sql.catalog.kalam.uri ${catalog}
spark.sql.catalog.kalam.token <token>
spark.sql.catalog.kalam.cache-enabled false
spark.sql.catalog.kalam.header.Kalam-Time-Type long
spark.sql.catalog.kalam.token-refresh-enabled false`,
  ClickHouse: `SET allow_database_iceberg = 1;
CREATE DATABASE kalam ENGINE = DataLakeCatalog(${literal(catalog)})
SETTINGS catalog_type = 'rest', warehouse = 'kalam', storage_endpoint = ${literal(catalog)},
  auth_header = 'Authorization: Bearer <token>';`,
};

function Attach(): ReactNode {
  const [engine, setEngine] = useState('DuckDB');
  return (
    <>
      <div className="row">
        <Segments label="Engine" options={Object.keys(attachCommands)} value={engine} onChange={setEngine} />
        <span className="muted">
          The engine needs <a href="#/access?tab=tokens">a token</a>, and reads each table as of its last flush.
        </span>
      </div>
      <Card title="Attach">
        <Code label="the command">{attachCommands[engine] ?? ''}</Code>
      </Card>
    </>
  );
}

interface Storage {
  name: string;
  kind: string;
  place: string;
  bytes: bigint | null;
  error: string | null;
}

function Storages(): ReactNode {
  const storages = useRows<Storage>(
    `SELECT * REPLACE (if(kind = 'parquet', 'local', name) AS name)
     FROM system.storages WHERE kind IN ('parquet', 's3', 'dropped') ORDER BY name`,
  );
  return (
    <Card title="Storages">
      <Loaded from={storages}>
        {(rows) => (
          <List
            rows={rows}
            numeric={['Size']}
            columns={{
              Name: ({ name }) => <strong>{name}</strong>,
              Type: ({ kind }) => kind,
              Location: ({ place, error }) => (
                <p>
                  {place} {error && <Badge>failed</Badge>} {error}
                </p>
              ),
              Size: (storage) => storage.bytes !== null && bytes(Number(storage.bytes)),
            }}
            empty={<Empty icon={HardDrive} title="No storages" />}
          />
        )}
      </Loaded>
    </Card>
  );
}

interface DataFile {
  relation: string;
  path: string;
  rows: bigint;
  bytes: bigint;
  created: string;
}

const shownFiles = 1000;

function Files(): ReactNode {
  const files = useRows<DataFile>(`SELECT t.namespace || '.' || t.name AS relation, f.path, f.rows, f.bytes, f.created
    FROM system.data_files f JOIN system.tables t ON t.id = f.table_id ORDER BY f.created DESC, f.path LIMIT ${shownFiles}`);
  return (
    <Card title={files.data?.length === shownFiles ? `The newest ${count(shownFiles)} files` : 'Files'}>
      <Loaded from={files}>
        {(rows) => (
          <List
            rows={rows}
            numeric={['Changes', 'Size']}
            columns={{
              Table: ({ relation }) => <strong>{relation}</strong>,
              Path: ({ path }) => <code>{path}</code>,
              'Flushed (UTC)': ({ created }) => time(created),
              Changes: (file) => count(file.rows),
              Size: (file) => bytes(Number(file.bytes)),
            }}
            empty={<Empty icon={Waves} title="No table has been flushed yet" />}
          />
        )}
      </Loaded>
    </Card>
  );
}

export default function Lake(): ReactNode {
  const { superuser } = useMe();
  return (
    <>
      <Header title="Lake" note="Parquet files, which other engines read as Iceberg tables" />
      <Scroll>
        <Attach />
        {superuser && <Storages />}
        {superuser && <Files />}
      </Scroll>
    </>
  );
}
