-- Results
CREATE TABLE account (id int PRIMARY KEY, balance bigint NOT NULL);
INSERT INTO account VALUES (1, 100), (2, 50);
CREATE FUNCTION fib(n int) RETURNS bigint LANGUAGE plpgsql IMMUTABLE STRICT AS $$ BEGIN IF n < 2 THEN RETURN $1; END IF; RETURN fib(n - 1) + fib(fib.n - 2); END $$;
SELECT fib(8), fib(NULL);
CREATE FUNCTION divide(a int, INOUT b int, OUT rest int) LANGUAGE plpgsql AS $$ BEGIN rest := a % b; b := a / b; END $$;
SELECT *, divide(9, 4) FROM divide(7, 2);
CREATE FUNCTION accounts() RETURNS SETOF account LANGUAGE plpgsql AS $$ DECLARE a account := (0, 0);
BEGIN RETURN NEXT a; RETURN QUERY SELECT * FROM account; RETURN QUERY EXECUTE 'SELECT $1, 1::bigint' USING 9; RETURN; RETURN NEXT a; END $$;
SELECT * FROM accounts();
SELECT accounts();
CREATE FUNCTION squares(int) RETURNS TABLE (n int, square numeric) LANGUAGE plpgsql AS $$ BEGIN FOR i IN 1..$1 LOOP n := i; square := i * i; RETURN NEXT; END LOOP; END $$;
SELECT * FROM squares(3);
CREATE FUNCTION total(anyarray) RETURNS anyelement LANGUAGE plpgsql AS $$ DECLARE s ALIAS FOR $0; x s%TYPE; BEGIN s := 0; FOREACH x IN ARRAY $1 LOOP s := s + x; END LOOP; RETURN s; END $$;
SELECT total(ARRAY[1, 2]), total(ARRAY[1.5, 2.25]), total(ARRAY[0.5::float8]);
CREATE FUNCTION anything() RETURNS record LANGUAGE plpgsql AS $$ BEGIN RETURN (1, 'a'::text); END $$;
SELECT *, anything() FROM anything() AS t (a int, b text);
SELECT * FROM anything() AS t (a int, b int) /* fails */;
CREATE FUNCTION forgets() RETURNS int LANGUAGE plpgsql AS $$ BEGIN END $$;
SELECT forgets() /* fails */;
CREATE FUNCTION broken() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN 1 + ; END $$ /* fails */;
CREATE FUNCTION endless(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN endless(n + 1); END $$;
SELECT endless(1) /* fails */;

-- SQL bodies
CREATE FUNCTION deposit(id int, amount int) RETURNS account LANGUAGE sql AS $$
  UPDATE account SET balance = balance + amount WHERE id = deposit.id; SELECT * FROM account WHERE id = $1 $$;
SELECT * FROM deposit(1, 5);
SELECT deposit(7, 5) IS NULL;
CREATE FUNCTION richer(a account) RETURNS SETOF bigint LANGUAGE sql AS $$ SELECT id FROM account WHERE balance > a.balance $$;
SELECT richer(account) FROM account;
CREATE FUNCTION wrong() RETURNS int LANGUAGE sql AS $$ SELECT now() $$ /* fails */;
CREATE FUNCTION wrong() RETURNS int LANGUAGE sql AS $$ SELECT id FROM nowhere $$ /* fails */;
CREATE FUNCTION sneaks() RETURNS void LANGUAGE plpgsql STABLE AS $$ BEGIN DELETE FROM account; END $$;
SELECT sneaks() /* fails */;

-- Procedures
CREATE PROCEDURE open_accounts(first int, INOUT made int DEFAULT 0) LANGUAGE plpgsql AS $$
BEGIN FOR i IN first..first + 3 LOOP INSERT INTO account VALUES (i, 0); IF i % 2 = 0 THEN made := made + 1; COMMIT; ELSE ROLLBACK; END IF; END LOOP; END $$;
CALL open_accounts(10);
CALL open_accounts(8) /* fails */;
DO $$ DECLARE n int := 5; BEGIN CALL open_accounts(made => n, first => 20); RAISE NOTICE '%', n; COMMIT AND CHAIN; END $$;
DO $$ DECLARE n int; BEGIN CALL open_accounts(30, n); EXCEPTION WHEN no_data_found THEN NULL; END $$ /* fails */;
BEGIN;
CALL open_accounts(40) /* fails */;
ROLLBACK;
CREATE FUNCTION commits() RETURNS void LANGUAGE plpgsql AS $$ BEGIN COMMIT; END $$;
SELECT commits() /* fails */;
CREATE PROCEDURE close_empty(OUT n bigint) LANGUAGE sql AS $$ DELETE FROM account WHERE balance = 0; SELECT count(*) FROM account $$;
SELECT * FROM account;
CALL close_empty(NULL);
BEGIN READ ONLY;
DO $$ BEGIN DELETE FROM account; END $$ /* fails */;
ROLLBACK;

-- Idempotent migrations
CREATE PROCEDURE migrate() LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'clerk') THEN CREATE ROLE clerk LOGIN PASSWORD 'a long enough secret'; END IF;
  BEGIN CREATE ROLE keeper; EXCEPTION WHEN duplicate_object THEN RAISE NOTICE 'role'; END;
  BEGIN CREATE SCHEMA vault; EXCEPTION WHEN duplicate_schema THEN RAISE NOTICE 'schema'; END;
  BEGIN CREATE TYPE vault.state AS ENUM ('open'); EXCEPTION WHEN duplicate_object THEN RAISE NOTICE 'type'; END;
  BEGIN CREATE TABLE vault.box (id serial PRIMARY KEY, s vault.state); EXCEPTION WHEN duplicate_table THEN RAISE NOTICE 'table'; END;
  BEGIN ALTER TABLE vault.box ADD COLUMN account int; EXCEPTION WHEN duplicate_column THEN RAISE NOTICE 'column'; END;
  BEGIN ALTER TABLE vault.box ADD CONSTRAINT fk FOREIGN KEY (account) REFERENCES account; EXCEPTION WHEN duplicate_object THEN RAISE NOTICE 'foreign key'; END;
  BEGIN ALTER TABLE vault.box ADD CONSTRAINT ck CHECK (id > 0); EXCEPTION WHEN duplicate_object THEN RAISE NOTICE 'check'; END;
  BEGIN ALTER TABLE vault.box ADD CONSTRAINT uq UNIQUE (id, s); EXCEPTION WHEN duplicate_table THEN RAISE NOTICE 'unique'; END;
  BEGIN CREATE INDEX ix ON vault.box (account); EXCEPTION WHEN duplicate_table THEN RAISE NOTICE 'index'; END;
  BEGIN ALTER TABLE vault.box RENAME gone TO here; EXCEPTION WHEN undefined_column THEN RAISE NOTICE 'rename'; END;
  BEGIN CREATE EXTENSION unheard_of; EXCEPTION WHEN OTHERS THEN RAISE NOTICE 'extension'; END;
  EXECUTE 'GRANT USAGE ON SCHEMA vault, public TO keeper, clerk; ALTER TABLE vault.box OWNER TO keeper';
  INSERT INTO vault.box (s) VALUES ('open');
END $$;
CALL migrate();
CALL migrate();
DO $$ BEGIN CREATE ROLE passing; GRANT keeper TO passing; DROP ROLE passing; CREATE ROLE undone; RAISE 'undo'; END $$ /* fails */;
SELECT rolname FROM pg_roles WHERE rolname IN ('passing', 'undone', 'clerk');

-- Rights and settings
CREATE FUNCTION boxes() RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = vault AS $$
BEGIN UPDATE box SET s = 'open'; PERFORM set_config('app.seen', 'yes', false); RETURN current_user || (SELECT count(*) FROM box); END $$;
ALTER FUNCTION boxes OWNER TO keeper;
GRANT INSERT ON account, vault.box TO clerk;
SET ROLE clerk;
SELECT boxes(), current_user;
SELECT current_setting('app.seen'), current_schema();
SELECT * FROM accounts() /* fails */;
DO $$ BEGIN PERFORM boxes(); PERFORM FROM vault.box; END $$ /* fails */;
RESET ROLE;

-- A translation follows the catalog and the settings.
CREATE FUNCTION first_box() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT b::text FROM box b ORDER BY id LIMIT 1) || to_timestamp(0); END $$;
SELECT first_box() /* fails */;
SET search_path = vault, public;
SELECT first_box();
DO $$ DECLARE s text := 'box_id_seq'; r regclass := s; t text := 'box'; began timestamptz := statement_timestamp();
BEGIN PERFORM setval(pg_get_serial_sequence(t, 'id'), 10); RAISE NOTICE '% % %', nextval(s), nextval(r) + currval('box_id_seq'), began = statement_timestamp(); END $$;
ALTER TABLE box ADD COLUMN extra int DEFAULT 4;
SET timezone = 'Asia/Tokyo';
SELECT first_box();
CREATE TEMP TABLE box AS SELECT 7 AS id;
DISCARD PLANS;
SELECT first_box();
RESET ALL;

-- A handler cannot ignore a timeout.
BEGIN;
SET LOCAL statement_timeout = 50;
DO $$ BEGIN LOOP BEGIN LOOP END LOOP; EXCEPTION WHEN OTHERS THEN NULL; END; END LOOP; END $$ /* fails */;
ROLLBACK;

-- The arguments of a trigger begin at 0.
CREATE FUNCTION shows() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE a text[] := TG_ARGV; b bigint;
BEGIN
  a[1] := 'z'; EXECUTE format('SELECT ($1).%I', a[0]) INTO b USING NEW;
  RAISE NOTICE '% % % % % %', TG_ARGV[1], a, array_upper(a, 1), b, OLD.id, TG_RELID::regclass; NEW.balance := b + 0.6; RETURN NEW;
END $$;
CREATE TRIGGER shows BEFORE INSERT ON account FOR EACH ROW EXECUTE FUNCTION shows(balance, 'y');
INSERT INTO account VALUES (3, 7) RETURNING *;
