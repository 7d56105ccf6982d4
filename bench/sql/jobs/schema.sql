CREATE TABLE jobs (
  id BIGINT PRIMARY KEY,
  queue BIGINT NOT NULL,
  attempt INTEGER NOT NULL DEFAULT 0,
  workers TEXT[] NOT NULL DEFAULT '{}',
  children BIGINT[] NOT NULL
);
CREATE INDEX jobs_queue ON jobs (queue, id);
CREATE TABLE results (job BIGINT PRIMARY KEY, output TEXT NOT NULL);
