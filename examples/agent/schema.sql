CREATE TABLE questions (id BIGINT PRIMARY KEY DEFAULT snowflake_id(), text TEXT NOT NULL);

-- Each token is one event, so it is stored once and sent once. Updating a growing text instead
-- would store and send the whole answer again for each token. An empty token ends the answer.
CREATE TABLE tokens (stream BIGINT, version BIGINT, text TEXT NOT NULL, PRIMARY KEY (stream, version)) WITH (type = 'events');

-- If an agent crashes, another one gets its question after the lease.
CREATE QUEUE unanswered WITH (lease = '30 seconds') AS SELECT id, text FROM questions;
