// Command histories checks that a subscription follows the migration history of an application.
//
//	go run ./test/follow/histories -kalam bin/kalam -postgres /usr/lib/postgresql/15/bin \
//		-migrations 'crates.io/migrations/*/up.sql' -trigger
//
// It starts PostgreSQL and Kalam, subscribes to all tables, and applies each migration as one
// transaction; a file must not contain COMMIT. After each migration, it writes generated rows to every
// table. If a migration fails on such rows, it removes them and tries again. Tables without a key get
// REPLICA IDENTITY FULL.
//
// At intervals, it waits for a lag of 0 and compares all tables. It exits with status 1 if a table has
// stopped, differs, or is late: it differed at a lag of 0, and became equal afterwards.
//
// These histories have been used. Their files are not part of this repository.
//
//   - Lemmy (AGPL-3.0), github.com/LemmyNet/lemmy at 439734dd638a: 342 migrations in
//     migrations/*/up.sql. They need PostgreSQL 16 or later, and Diesel's table
//     __diesel_schema_migrations, which -setup can create.
//   - crates.io (MIT or Apache-2.0), github.com/rust-lang/crates.io at 57fa000662f5: 285 migrations in
//     migrations/*/up.sql.
//   - Concourse (Apache-2.0), github.com/concourse/concourse at 95872ce1a3af: 149 migrations in
//     atc/db/migration/migrations/*.up.sql. Seven more are written in Go. The four of them that alter
//     tables need SQL files with the same statements.
package main
