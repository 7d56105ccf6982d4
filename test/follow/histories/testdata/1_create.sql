CREATE TYPE level AS ENUM ('guest', 'owner');
CREATE TABLE person (id serial PRIMARY KEY, name varchar(20) NOT NULL UNIQUE, level level NOT NULL, tags text[]);
CREATE TABLE post (id serial PRIMARY KEY, author int NOT NULL REFERENCES person, body text, score numeric);
CREATE TABLE visit (at timestamptz NOT NULL, details jsonb);
