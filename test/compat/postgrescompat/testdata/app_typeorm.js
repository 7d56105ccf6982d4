import { DataSource, EntitySchema, ILike } from 'typeorm';
import { equal, step, url } from './steps.js';

function open(states) {
  const entities = [{
    name: 'team',
    columns: { id: { type: 'uuid', primary: true, generated: 'uuid' }, name: { type: String, unique: true }, made: { type: 'timestamptz', createDate: true } },
    relations: { tickets: { type: 'one-to-many', target: 'ticket', inverseSide: 'team', cascade: true } },
  }, {
    name: 'ticket',
    columns: {
      id: { type: Number, primary: true, generated: true },
      state: { type: 'enum', enum: states, default: 'open' },
      hours: { type: 'numeric' },
      data: { type: 'jsonb', default: {} },
    },
    indices: [{ columns: ['state'] }],
    relations: { team: { type: 'many-to-one', target: 'team', onDelete: 'CASCADE' } },
  }];
  return new DataSource({ type: 'postgres', url, entities: entities.map((e) => new EntitySchema(e)) }).initialize();
}

const [db, next] = [await open(['open', 'lost', 'done']), await open(['open', 'held', 'done'])];
const differences = async (source) => (await source.driver.createSchemaBuilder().log()).upQueries;

await step('`synchronize`', async () => {
  await db.synchronize();
  equal(await differences(db), []);
});

await step('relations and pages', async () => {
  await db.manager.save('team', { name: 'Red', tickets: [{ hours: 190 / 9 }, { hours: 2, state: 'done' }] });
  const [[team], count] = await db.manager.findAndCount('team', { where: { name: ILike('r%') }, relations: { tickets: true }, take: 5 });
  equal([count, team.tickets.map((t) => t.hours).sort()], [1, ['2', '21.11111111111111']]);
});

await step('a changed enum', async () => {
  await next.synchronize();
  equal(await differences(next), []);
  await next.manager.update('ticket', { state: 'open' }, { state: 'held' });
  equal((await next.manager.find('ticket', { order: { state: 'ASC' } })).map((t) => t.state), ['held', 'done']);
});

await step('`dropDatabase`', async () => {
  await next.dropDatabase();
  equal(await next.query("SELECT tablename FROM pg_tables WHERE schemaname = 'public'"), []);
});

await Promise.all([db.destroy(), next.destroy()]);
