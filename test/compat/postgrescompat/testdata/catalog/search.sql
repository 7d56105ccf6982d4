CREATE SCHEMA extensions;
CREATE EXTENSION pgcrypto WITH SCHEMA extensions;
CREATE EXTENSION "uuid-ossp";
CREATE EXTENSION pg_trgm;
CREATE EXTENSION btree_gin;
CREATE TABLE pages (
  id uuid PRIMARY KEY DEFAULT uuid_generate_v1mc(),
  token text DEFAULT encode(extensions.gen_random_bytes(8), 'hex'),
  title varchar(80), body text, doc jsonb, tags text[], lang regconfig DEFAULT 'german', wanted tsquery DEFAULT 'a & b',
  words tsvector GENERATED ALWAYS AS (setweight(to_tsvector('english', coalesce(title, '')), 'A') || to_tsvector(lang, body)) STORED
);
CREATE INDEX ON pages USING gin (title, words);
CREATE INDEX ON pages USING gist (to_tsvector('simple', title || ' ' || body)) WHERE words @@ 'cat';
CREATE INDEX ON pages USING gin (to_tsvector('english', doc));
CREATE INDEX ON pages USING gin (lower(title) gin_trgm_ops, tags, doc jsonb_path_ops);
CREATE INDEX ON pages USING brin (title);
CREATE UNIQUE INDEX ON pages (extensions.digest(body, 'sha256'));
CREATE VIEW found AS SELECT words, ts_rank(words, wanted), similarity(title, 'cat') FROM pages WHERE words @@ to_tsquery('english', 'cats') AND title % 'cat';
INSERT INTO pages (title, body) VALUES ('Cats', 'Die Katzen');
