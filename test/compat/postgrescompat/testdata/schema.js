import { relations } from 'drizzle-orm';
import { index, integer, jsonb, pgEnum, pgTable, serial, text, timestamp, uuid, varchar } from 'drizzle-orm/pg-core';

export const role = pgEnum('role', ['reader', 'editor']);

export const users = pgTable('users', {
  id: serial().primaryKey(),
  name: varchar({ length: 50 }).notNull().unique(),
  role: role().default('reader'),
  token: uuid().defaultRandom(),
  settings: jsonb(),
});

export const posts = pgTable('posts', {
  id: integer().primaryKey().generatedAlwaysAsIdentity(),
  author: integer().notNull().references(() => users.id, { onDelete: 'cascade' }),
  title: text(),
  tags: text().array(),
  created: timestamp().defaultNow(),
}, (table) => [index('posts_author').on(table.author)]);

export const userRelations = relations(users, ({ many }) => ({ posts: many(posts) }));
export const postRelations = relations(posts, ({ one }) => ({ user: one(users, { fields: [posts.author], references: [users.id] }) }));
