import knex from 'knex';
import { equal, rejects, step, url } from './steps.js';

const migrations = {
  create: {
    up: (db) => db.schema.createTable('teams', (t) => {
      t.increments();
      t.string('name', 40).notNullable().unique();
      t.timestamps(true, true);
    }).createTable('jobs', (t) => {
      t.bigIncrements();
      t.integer('team').references('teams.id').onDelete('SET NULL').index();
      t.enu('state', ['new', 'done']).defaultTo('new');
      t.jsonb('data');
    }),
    down: (db) => db.schema.dropTable('jobs').dropTable('teams'),
  },
  extend: {
    up: (db) => db.schema.alterTable('teams', (t) => {
      t.decimal('budget', 8, 2).defaultTo(1.5);
      t.string('name', 80).notNullable().alter();
    }),
    down: (db) => db.schema.alterTable('teams', (t) => t.dropColumn('budget')),
  },
};
const migrationSource = { getMigrations: async () => Object.keys(migrations), getMigrationName: String, getMigration: (name) => migrations[name] };
const db = knex({ client: 'pg', connection: url, migrations: { migrationSource } });

await step('migrations', async () => {
  equal(await db.migrate.latest(), [1, ['create', 'extend']]);
  equal(await db('teams').columnInfo('name'), { type: 'character varying', maxLength: 80, nullable: false, defaultValue: null });
});

await step('writes and joins', async () => {
  equal(await db('teams').insert({ name: 'red' }, ['id', 'budget']), [{ id: 1, budget: '1.50' }]);
  await db('teams').insert({ name: 'red', budget: 3 }).onConflict('name').merge();
  await db('jobs').insert([{ team: 1, data: { size: 9 } }, { team: 1, data: { size: 10 } }]);
  await rejects(db('jobs').insert({ state: 'lost' }), { code: '23514' });
  equal(await db('teams').join('jobs', 'team', 'teams.id').whereILike('name', 'R%').select('budget').count().groupBy('budget'), [{ budget: '3.00', count: '2' }]);
});

await step('JSON', async () => {
  equal(await db('jobs').whereJsonSupersetOf('data', { size: 9 }).pluck('id'), ['1']);
  equal(await db('jobs').whereJsonPath('data', '$.size', '>', 9).pluck('id'), ['2']);
});

await step('`skipLocked`', () => db.transaction(async (first) => {
  const take = (tx) => tx('jobs').orderBy('id').forUpdate().skipLocked().first('id');
  equal([await take(first), await db.transaction(take)], [{ id: '1' }, { id: '2' }]);
}));

await step('a failed migration', async () => {
  migrations.fail = { up: (tx) => tx.schema.dropTable('jobs').dropTable('missing'), down() {} };
  await rejects(db.migrate.latest(), { code: '42P01' });
  equal(await db('jobs').count(), [{ count: '2' }]);
});

await step('rollback', async () => {
  equal(await db.migrate.rollback(), [1, ['extend', 'create']]);
  equal(await db.schema.hasTable('teams'), false);
});
await db.destroy();
