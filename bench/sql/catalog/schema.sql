DO $$ BEGIN FOR n IN 1..300 LOOP
  EXECUTE format('CREATE TABLE %I (
    id BIGSERIAL PRIMARY KEY, name VARCHAR(80) NOT NULL UNIQUE, state TEXT DEFAULT ''new'',
    price NUMERIC(8,2) CHECK (price > 0), data JSONB, created_at TIMESTAMPTZ DEFAULT now(),
    parent_id BIGINT REFERENCES %I)', 'model_' || n, 'model_' || greatest(n - 1, 1)
  ); END LOOP; END $$;
