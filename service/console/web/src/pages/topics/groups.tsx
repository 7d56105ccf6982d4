import { Rewind, UsersRound } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { type Consumption, totalLag, useConsumption } from '../../api/catalog';
import { count, plural, time } from '../../text/format';
import { instant, literal } from '../../text/sql';
import { Button, Input, Select } from '../../ui/controls';
import type { Fields } from '../../ui/form';
import { Card, Scroll } from '../../ui/layout';
import { List } from '../../ui/list';
import { execute, FormDialog, open } from '../../ui/overlays';
import { Badge, Empty, Loaded } from '../../ui/status';

function Reset({ group, offsets }: { group: string; offsets: Consumption[] }): ReactNode {
  const [to, setTo] = useState('EARLIEST');
  function reset(form: Fields): Promise<void> {
    const [partition, offset, at] = ['partition', 'offset', 'time'].map((name) => form.text(name));
    const scope = `TOPIC ${literal(form.text('topic'))} ${partition && `PARTITION ${BigInt(partition)}`}`;
    return execute(
      `ALTER CONSUMER GROUP ${literal(group)} RESET ${scope} TO ${to} ${offset ? BigInt(offset) : at && instant(at)}`,
      'Offsets changed',
    );
  }
  return (
    <FormDialog title={`Rewind ${group}`} action="Change offsets" danger run={reset}>
      <p>The group will process records again, or skip them if you move it forward. Stop its consumers first.</p>
      <Select label="Topic" name="topic" options={[...new Set(offsets.flatMap(({ topic }) => topic ?? []))]} />
      <Input label="Partition" name="partition" placeholder="All" inputMode="numeric" pattern="[0-9]+" />
      <Select
        label="Move to"
        value={to}
        onChange={(event) => setTo(event.target.value)}
        options={[
          ['EARLIEST', 'The beginning'],
          ['TIMESTAMP', 'A time'],
          ['OFFSET', 'An offset'],
          ['LATEST', 'The end'],
        ]}
      />
      {to === 'OFFSET' && <Input label="Offset" name="offset" inputMode="numeric" pattern="[0-9]+" required />}
      {to === 'TIMESTAMP' && <Input label="Time (UTC)" name="time" type="datetime-local" step={1} required />}
    </FormDialog>
  );
}

function Group({ group, rows }: { group: string; rows: Consumption[] }): ReactNode {
  const offsets = rows.filter(({ topic }) => topic !== null);
  const lag = totalLag(rows);
  const number = (n: bigint | null): string => (n === null ? '–' : count(n));
  return (
    <Card
      title={group}
      action={
        <>
          <Badge>{plural(rows[0]?.members ?? 0, 'member')}</Badge>
          <span className={`badge ${lag ? 'warn' : 'good'}`}>lag {count(lag)}</span>
          {offsets.length > 0 && (
            <Button icon={Rewind} onClick={() => open(<Reset group={group} offsets={offsets} />)}>
              Rewind
            </Button>
          )}
        </>
      }
    >
      <List
        rows={offsets}
        numeric={['Partition', 'Offset', 'End', 'Lag', 'Committed (UTC)']}
        empty={<p className="padded muted">The group has not committed an offset.</p>}
        columns={{
          Topic: (row) => row.topic,

          Partition: (row) => row.partition,
          Offset: (row) => number(row.offset),
          End: (row) => number(row.log_end),
          Lag: (row) => <strong>{number(row.lag)}</strong>,
          'Committed (UTC)': (row) => time(row.updated),
        }}
      />
    </Card>
  );
}

export function Groups(): ReactNode {
  return (
    <Loaded from={useConsumption()}>
      {(rows) =>
        rows.length === 0 ? (
          <Empty icon={UsersRound} title="No consumer groups">
            A group appears when a Kafka consumer joins it or commits an offset.
          </Empty>
        ) : (
          <Scroll>
            {[...new Set(rows.map(({ group }) => group))].map((group) => (
              <Group key={group} group={group} rows={rows.filter((row) => row.group === group)} />
            ))}
          </Scroll>
        )
      }
    </Loaded>
  );
}
