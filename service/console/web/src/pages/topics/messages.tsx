import { Rss, Search, Send } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import type { Relation } from '../../api/catalog';
import { may, useMe } from '../../api/session';
import { instant, literal, qualified } from '../../text/sql';
import { Button, Input, Select } from '../../ui/controls';
import { Fields } from '../../ui/form';
import { execute, FormDialog, open } from '../../ui/overlays';
import { Paged } from '../../ui/paged';
import { Empty } from '../../ui/status';

const omitted = ' bytes; open the message to see them';

/** Replaces a large value with its size, because a part of it could not be decoded. */
const unlessLarge = (name: string): string =>
  `CASE WHEN octet_length(${name}) > 4096 THEN encode(octet_length(${name})::TEXT || ${literal(omitted)}) ELSE ${name} END AS ${name}`;

const decoded = (values: string[]): string =>
  `DECODE SELECT _partition AS "partition", _offset AS "offset", timestamp, ${values.join(', ')}, headers`;

function Produce({ topic }: { topic: Relation }): ReactNode {
  const bytes = (text: string): string => (text ? `encode(${literal(text)})` : 'NULL');
  return (
    <FormDialog
      title={`Send to ${topic.name}`}
      action="Send"
      run={(form) =>
        execute(
          `INSERT INTO ${qualified(topic)} (key, value) VALUES (${bytes(form.text('key'))}, ${bytes(form.text('value'))})`,
          'Message sent',
          form.idempotencyKey,
        )
      }
    >
      <Input label="Key" name="key" />
      <label className="field">
        <strong>Value</strong>
        <textarea name="value" required />
      </label>
    </FormDialog>
  );
}

function searchOf(form: Fields): { where: string; order: string } {
  const [partition, offset, time, key] = ['partition', 'offset', 'time', 'key'].map((name) => form.text(name));
  const conditions = [
    partition && `_partition = ${BigInt(partition)}`,
    offset && `_offset >= ${BigInt(offset)}`,
    time && `timestamp >= ${instant(time)}::TIMESTAMPTZ`,
    key && `key = encode(${literal(key)})`,
  ];
  const order = offset ? '_offset' : time ? 'timestamp, _offset' : 'timestamp DESC, _offset DESC';
  return { where: conditions.filter(Boolean).join(' AND ') || 'true', order: `${order}, _partition` };
}

export function Messages({ topic }: { topic: Relation }): ReactNode {
  const [start, setStart] = useState('Newest first');
  const [{ where, order }, setSearch] = useState(() => searchOf(new Fields()));
  const mayProduce = may(useMe(), 'INSERT', topic);
  const from = `FROM ${qualified(topic)} WHERE ${where}`;
  const digits = { inputMode: 'numeric', pattern: '[0-9]+', title: 'A whole number', className: 'short' } as const;
  return (
    <div className="pane">
      <form
        className="toolbar"
        onSubmit={(event) => {
          event.preventDefault();
          setSearch(searchOf(new Fields(event.currentTarget)));
        }}
      >
        <Select
          bare
          label="Start"
          options={['Newest first', 'From offset', 'From time (UTC)']}
          value={start}
          onChange={(event) => setStart(event.target.value)}
        />
        {start === 'From offset' && <Input bare label="Offset" name="offset" defaultValue={0} required {...digits} />}
        {start === 'From time (UTC)' && <Input bare label="Time" name="time" type="datetime-local" step={1} required />}
        <Input bare label="Partition" name="partition" placeholder="Any partition" {...digits} />
        <Input bare label="Key" name="key" placeholder="Any key" className="short" />
        <Button type="submit" icon={Search}>
          Find
        </Button>
        <span className="grow" />
        {mayProduce && (
          <Button icon={Send} className="primary" onClick={() => open(<Produce topic={topic} />)}>
            Send a message
          </Button>
        )}
      </form>
      <Paged
        noun="message"
        total={`SELECT count(*) ${from}`}
        select={(range) => `${decoded(['key', 'value'].map(unlessLarge))} ${from} ORDER BY ${order} ${range}`}
        whole={([partition, offset, ...cells]) =>
          cells.some((cell) => cell?.includes(omitted)) &&
          `${decoded(['key', 'value'])} ${from} AND _partition = ${BigInt(partition ?? -1)} AND _offset = ${BigInt(offset ?? -1)}`
        }
        grid={({ columns }) => ({ columns: columns.map(({ name }) => ({ name, type: '' })) })}
        empty={<Empty icon={Rss} title={where === 'true' ? 'This topic has no messages' : 'No message matches'} />}
      />
    </div>
  );
}
