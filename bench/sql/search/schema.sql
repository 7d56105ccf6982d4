CREATE TABLE documents (
  id BIGINT PRIMARY KEY,
  body TEXT NOT NULL,
  words TSVECTOR GENERATED ALWAYS AS (to_tsvector('english', body)) STORED
);
CREATE INDEX documents_words ON documents USING gin (words);
