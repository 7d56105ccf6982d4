CREATE TYPE stage AS ENUM ('draft', 'sent');
CREATE DOMAIN cents AS bigint CHECK (VALUE >= 0);
CREATE TABLE invoices (id serial PRIMARY KEY, stage stage DEFAULT 'draft', amount cents, edits int DEFAULT 0);
INSERT INTO invoices (amount) VALUES (100), (250);
