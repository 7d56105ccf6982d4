-- Declarations, scopes and conversions
CREATE TABLE item (id int PRIMARY KEY, name varchar(8) NOT NULL UNIQUE, price numeric(8,2) CHECK (price > 0), tags text[], at timestamptz);
INSERT INTO item VALUES (1, 'nut', 0.50, '{a,b}', '2020-01-01 10:00Z'), (2, 'bolt', 1.25, NULL, NULL), (3, 'gear', 12, '{}', NULL);
CREATE TYPE pair AS (x int, y text);
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
DO $$ <<top>> DECLARE a int := 1; b a%TYPE DEFAULT a + 1; c CONSTANT item.price%TYPE NOT NULL = 3.456; d ALIAS FOR b;
BEGIN
  DECLARE a text := a || 'x'; BEGIN top.a := 7; d := d * 10; RAISE NOTICE '% % % % %%', a, top.a, b, c; END;
  RAISE INFO '% %', a, NULL; RAISE DEBUG 'hidden'; RAISE WARNING 'w' USING DETAIL = 'd', HINT = a;
END top $$;
DO $$ DECLARE i int := '12'; j int := 2.5; t text := true; b bool := 'yes'; d date := '2020-02-28'; c char(4) := 'ab'; m mood := 'sad'; v interval := '1 day';
  u uuid := 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'; o jsonb := '{"a": [1]}'; r regclass := 'item'; n inet := '10.0.0.1'; y bytea := '\x01'; f float8 := 1 / 4.0; s smallint := 3;
BEGIN RAISE NOTICE '% % % % % [%] % % % % % % % % %', i, j, t, b, d + 2, c, m < 'glad', d + v, u, o -> 'a' ->> 0, r, n << '10.0.0.0/8', y || y, f, s * s;
  RAISE NOTICE '% % % % %', c = 'ab', length(c), n, o || jsonb_build_object('i', i, 'm', m), format('%s %I %L', r, t, d); END $$;
DO $$ DECLARE n numeric := 1.50; big numeric := 1; third numeric := 1 / 3.0; none numeric;
BEGIN FOR i IN 1..30 LOOP big := big * i; END LOOP; RAISE NOTICE '% % % % % %', n, n * n, n + 1, big, round(third * 3, 4), coalesce(none, n); END $$;
DO $$ DECLARE v varchar(2); BEGIN v := 'abc'; END $$ /* fails */;
DO $$ DECLARE v int := 2147483647; BEGIN v := v + 1; END $$ /* fails */;
DO $$ DECLARE v int; BEGIN v := 'x'; END $$ /* fails */;
DO $$ DECLARE v positive := 1; BEGIN v := v - 1; END $$ /* fails */;
DO $$ DECLARE v int NOT NULL := 1; BEGIN v := NULL; END $$ /* fails */;
DO $$ DECLARE v CONSTANT int := 1; BEGIN v := 2; END $$ /* fails */;
DO $$ DECLARE v missing; BEGIN END $$ /* fails */;
DO $$ DECLARE v missing%ROWTYPE; BEGIN END $$ /* fails */;
DO $$ BEGIN v := 1; END $$ /* fails */;
DO $$ BEGIN END; BEGIN END $$ /* fails */;
DO $$ BEGIN RETURN 1; END $$ /* fails */;
DO $$ DECLARE id int := 1; BEGIN PERFORM FROM item WHERE id = 1; END $$ /* fails */;
DO $$ #variable_conflict use_column
DECLARE id int := 9; BEGIN RAISE NOTICE '%', (SELECT max(id) FROM item); END $$;
DO $$ #variable_conflict use_variable
DECLARE id int := 9; BEGIN RAISE NOTICE '%', (SELECT max(id) FROM item); END $$;
DO $$ DECLARE _key int := 2; _offset int := 1; _user text := 'bolt'; BEGIN RAISE NOTICE '%', (SELECT id + _offset FROM item WHERE id = _key AND name = _user); END $$;

-- Rows and arrays
DO $$ DECLARE r item%ROWTYPE; q record; p pair; ps pair[]; a int[]; g int[] := '{{1,2},{3,4}}';
BEGIN
  RAISE NOTICE '% % %', r, r IS NULL, q IS NULL;
  SELECT * INTO r FROM item WHERE id = 1; r.price := 1.239; r.tags[3] := 'c'; q := r; q.name := 'pin';
  RAISE NOTICE '% % % %', r, q, to_jsonb(q), r IS DISTINCT FROM q;
  SELECT 1 AS one, 'two' AS name INTO q; p := q; p.x := p.x + 1; ps := ARRAY[p, ROW(5, 'e')::pair]; ps[2].y := 'f g';
  a[1] := 4; a[3] := 6; a := a || 7; g[2][1] := 0;
  RAISE NOTICE '% % % % % % % %', q.name, row_to_json(q), p, ps, (ps[2]).y, a, g, g[1][2];
  r.id := 4; r.name := 'four'; INSERT INTO item VALUES (r.*); r.id := 5; r.name := 'five'; INSERT INTO item SELECT r.*;
  SELECT 8, 'h' INTO p.x, q.name; p := (p.x, q.name); RAISE NOTICE '%', p;
END $$;
DELETE FROM item WHERE id > 3 RETURNING *;
DO $$ DECLARE q record; BEGIN RAISE NOTICE '%', q.a; END $$ /* fails */;
DO $$ DECLARE q pair; BEGIN q.z := 1; END $$ /* fails */;

-- Control structures
DO $$ DECLARE s text := ''; n int := 0; r record; a int[]; t text;
BEGIN
  <<rows>> FOR i IN REVERSE 9..1 BY 3 LOOP FOR j IN 1..9 LOOP CONTINUE rows WHEN j > 2; EXIT rows WHEN i = 3; s := s || i || j || ' '; END LOOP; END LOOP;
  WHILE n < 4 LOOP n := n + 1; CASE n WHEN 1, 2 THEN s := s || 'a'; WHEN 3 THEN CONTINUE; ELSE s := s || 'z'; END CASE; END LOOP;
  LOOP <<b>> BEGIN EXIT b; s := 'lost'; END; BEGIN EXIT; END; END LOOP;
  IF NULL THEN s := ''; ELSIF count(*) = 3 FROM item THEN s := s || '!'; ELSE NULL; END IF;
  FOR r IN SELECT * FROM item ORDER BY id LOOP s := s || r.name; END LOOP;
  FOR n, t IN EXECUTE 'SELECT id, name FROM item WHERE id > $1 ORDER BY 1 DESC' USING 1 LOOP s := s || n || t; END LOOP;
  FOREACH n IN ARRAY ARRAY[[1, 2], [3, 4]] LOOP s := s || n; END LOOP;
  FOREACH a SLICE 1 IN ARRAY ARRAY[[1, 2], [3, 4]] LOOP s := s || a::text; END LOOP;
  FOREACH n, t IN ARRAY ARRAY[(1, 'p'), (2, 'q')]::pair[] LOOP s := s || t; END LOOP;
  FOR i IN 1..0 LOOP END LOOP; RAISE NOTICE '% % %', s, r.id, found;
END $$;
DO $$ BEGIN CASE WHEN false THEN NULL; END CASE; END $$ /* fails */;
DO $$ BEGIN FOR i IN 1..NULL LOOP END LOOP; END $$ /* fails */;
-- The rows of this loop do not stay in memory.
DO $$ DECLARE r record; n bigint := 0; BEGIN FOR r IN SELECT g, repeat('x', 500) AS pad FROM generate_series(1, 2000) g LOOP n := n + r.g + length(r.pad); END LOOP; RAISE NOTICE '%', n; END $$;

-- Statements
DO $$ DECLARE n int; t text := 'old'; c bigint; k int := 2; ids int[] := '{1,3}'; p numeric := 1.25;
BEGIN
  SELECT id, name INTO n, t FROM item WHERE id = 99; RAISE NOTICE '% % %', n, t, found;
  SELECT name INTO t FROM item ORDER BY price DESC; RAISE NOTICE '% %', t, found;
  SELECT name INTO STRICT t FROM item WHERE price = p FOR UPDATE; RAISE NOTICE '%', t;
  UPDATE item SET price = price + p WHERE id = ANY (ids); GET DIAGNOSTICS c = ROW_COUNT; RAISE NOTICE '% %', c, found;
  INSERT INTO item VALUES (k, 'x', p) ON CONFLICT (id) DO UPDATE SET price = excluded.price * k RETURNING price INTO p; RAISE NOTICE '%', p;
  WITH u AS (UPDATE item SET price = p WHERE id = k RETURNING id) SELECT count(*) + k INTO n FROM u; RAISE NOTICE '%', n;
  PERFORM 1 FROM item LIMIT k; GET DIAGNOSTICS c = ROW_COUNT;
  EXECUTE format('SELECT %I FROM item WHERE id = $1', 'name') INTO t USING 99; RAISE NOTICE '% % %', c, t, found;
  EXECUTE 'SELECT count(*) FROM item WHERE id = $1 OR at = $2' INTO n USING k, now(); RAISE NOTICE '%', n;
  CREATE TEMP TABLE copied ON COMMIT DROP AS SELECT id FROM item WHERE id >= k; RAISE NOTICE '%', (SELECT sum(id) FROM copied);
  t := 'month'; RAISE NOTICE '% % %', date_trunc(t, date '2020-02-03'), 'a month' LIKE '%' || t, 'a month' ~ t;
END $$;
DO $$ DECLARE n int; BEGIN SELECT id INTO STRICT n FROM item; END $$ /* fails */;
DO $$ DECLARE n int; BEGIN EXECUTE 'SELECT 1 WHERE false' INTO STRICT n; END $$ /* fails */;
DO $$ DECLARE n int; BEGIN UPDATE item SET price = 1 RETURNING id INTO n; END $$ /* fails */;
DO $$ DECLARE n int; BEGIN n := id FROM item; END $$ /* fails */;
DO $$ BEGIN SELECT 1; END $$ /* fails */;
DO $$ BEGIN EXECUTE NULL; END $$ /* fails */;
DO $$ BEGIN SAVEPOINT a; END $$ /* fails */;
SELECT * FROM item;

-- Errors
CREATE FUNCTION reject(n int) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  RAISE 'no %', n USING ERRCODE = 'P1234', DETAIL = 'd', HINT = 'h', COLUMN = 'c', DATATYPE = 't';
END $$;
SELECT reject(1) /* fails */;
DO $$ DECLARE a text; b text; c text; n int := 0;
BEGIN
  INSERT INTO item VALUES (10, 'kept');
  BEGIN n := 1; INSERT INTO item VALUES (11, 'undone'); SET LOCAL app.x = 'undone'; INSERT INTO item VALUES (12, 'nut');
  EXCEPTION WHEN division_by_zero THEN NULL; WHEN no_data_found OR integrity_constraint_violation THEN
    GET STACKED DIAGNOSTICS a = CONSTRAINT_NAME, b = PG_EXCEPTION_DETAIL, c = TABLE_NAME; RAISE NOTICE '% % % % % % [%]', n, SQLSTATE, SQLERRM, a, b, c, current_setting('app.x');
  END;
  BEGIN BEGIN PERFORM reject(2); EXCEPTION WHEN SQLSTATE 'P1234' THEN RAISE; END;
  EXCEPTION WHEN OTHERS THEN GET STACKED DIAGNOSTICS a = PG_EXCEPTION_CONTEXT, b = COLUMN_NAME, c = PG_DATATYPE_NAME; RAISE NOTICE '% % %', a, b, c; END;
  BEGIN n := 1 / (n - 1); EXCEPTION WHEN division_by_zero THEN RAISE NOTICE '%', SQLERRM; END;
  BEGIN RAISE unique_violation; EXCEPTION WHEN unique_violation THEN RAISE NOTICE '%', SQLERRM; END;
END $$;
DELETE FROM item WHERE id > 3 RETURNING name;
DO $$ BEGIN ASSERT 1 > 2, 'order'; EXCEPTION WHEN OTHERS THEN NULL; END $$ /* fails */;
DO $$ BEGIN RAISE; END $$ /* fails */;
DO $$ BEGIN RAISE '% %', 1; END $$ /* fails */;
DO $$ BEGIN NULL; EXCEPTION WHEN nonsense THEN NULL; END $$ /* fails */;

-- Cursors
DO $$ DECLARE c SCROLL CURSOR (low int, high int) FOR SELECT id, name FROM item WHERE id BETWEEN low AND high ORDER BY id; d refcursor; r record; n int;
BEGIN
  OPEN c(high := 3, low := 1); FETCH LAST FROM c INTO r; FETCH PRIOR FROM c INTO n; RAISE NOTICE '% % %', c, r, n;
  MOVE FORWARD ALL IN c; GET DIAGNOSTICS n = ROW_COUNT; FETCH c INTO r; RAISE NOTICE '% % %', n, r, found; CLOSE c;
  FOR x IN c(2, 9) LOOP RAISE NOTICE '%', x.name; END LOOP;
  OPEN d FOR EXECUTE 'SELECT $1 + 1' USING 4; FETCH d INTO n; RAISE NOTICE '%', n;
END $$;
CREATE FUNCTION items(c refcursor) RETURNS refcursor LANGUAGE plpgsql AS $$ BEGIN OPEN c FOR SELECT * FROM item ORDER BY id; MOVE c; RETURN c; END $$;
BEGIN;
SELECT items('one'), items('two');
FETCH ALL FROM one;
COMMIT;
FETCH two /* fails */;
