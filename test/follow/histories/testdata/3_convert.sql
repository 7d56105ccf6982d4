ALTER TABLE post ALTER id TYPE bigint;

-- The table is updated before it has a key.
CREATE TABLE profile AS SELECT id AS person, login FROM person;
UPDATE profile SET login = upper(login);
ALTER TABLE profile ADD PRIMARY KEY (person);
