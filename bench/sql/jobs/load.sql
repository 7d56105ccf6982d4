INSERT INTO jobs (id, queue, children)
SELECT i, 1 + i % (:rows / 10), ARRAY[1 + (i + 1) % :rows, 1 + (i + 2) % :rows]
FROM generate_series(:from + 1, :to) s(i);
