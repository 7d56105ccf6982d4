import { Kysely, Migrator, NO_MIGRATIONS, PostgresDialect, sql } from 'kysely';
import { jsonArrayFrom } from 'kysely/helpers/postgres';
import pg from 'pg';
import { equal, step, url } from './steps.js';

const db = new Kysely({ dialect: new PostgresDialect({ pool: new pg.Pool({ connectionString: url }) }) });
const migrations = {
  create: {
    async up({ schema }) {
      await schema.createTable('rooms').addColumn('id', 'serial', (c) => c.primaryKey()).addColumn('name', 'text', (c) => c.unique()).execute();
      await schema.createTable('posts').addColumn('id', 'uuid', (c) => c.primaryKey().defaultTo(sql`gen_random_uuid()`))
        .addColumn('room', 'integer', (c) => c.references('rooms.id').onDelete('cascade')).addColumn('origin', sql`inet`).execute();
    },
    async down({ schema }) {
      await schema.dropTable('posts').execute();
      await schema.dropTable('rooms').execute();
    },
  },
};
const migrator = new Migrator({ db, provider: { getMigrations: async () => migrations } });
const tables = async () => (await db.introspection.getTables()).map((t) => `${t.name}: ${t.columns.map((c) => c.dataType)}`);

await step('concurrent migrations', async () => {
  equal((await migrator.migrateTo(NO_MIGRATIONS)).error, undefined);
  const runs = await Promise.all([migrator.migrateToLatest(), migrator.migrateToLatest()]);
  equal(runs.flatMap((run) => run.error ?? run.results.map((r) => r.status)), ['Success']);
});

await step('introspection', async () => equal(await tables(), ['posts: uuid,int4,inet', 'rooms: int4,text']));

await step('writes in `WITH`', async () => {
  const rows = await db.with('added', (q) => q.insertInto('rooms').values({ name: 'hall' }).returning('id'))
    .insertInto('posts').values((e) => ({ room: e.selectFrom('added').select('id'), origin: '10.0.0.1' }))
    .returning((e) => ['room', e.selectFrom('posts').select(e.fn.countAll().as('n')).as('earlier')]).execute();
  equal(rows, [{ room: 1, earlier: '0' }]);
});

await step('nested results', async () => {
  const posts = (e) => jsonArrayFrom(e.selectFrom('posts').select('origin').whereRef('room', '=', 'rooms.id')).as('posts');
  equal(await db.selectFrom('rooms').select(['name', posts]).execute(), [{ name: 'hall', posts: [{ origin: '10.0.0.1' }] }]);
});

await step('rollback', async () => {
  equal((await migrator.migrateDown()).error, undefined);
  equal(await tables(), []);
});

await db.destroy();
