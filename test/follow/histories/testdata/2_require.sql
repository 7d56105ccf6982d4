-- The existing rows of post make this fail.
ALTER TABLE post ADD title text NOT NULL;
ALTER TABLE person RENAME name TO login;
