-- Each statement runs for consecutive ranges :from to :to that cover 0 to :rows. Each of the 40
-- districts gets :rows / 800 customers, who have one undelivered order of 10 lines each.

INSERT INTO item
SELECT i, md5(i::text), i % 100 + 0.99 FROM generate_series(:from / 20, :to / 20 - 1) s(i);

INSERT INTO stock
SELECT i % 4, i / 4, 10 + i % 91, 0, 0, md5(i::text)
FROM generate_series(:from / 5, :to / 5 - 1) s(i);

INSERT INTO customer
SELECT i % 4, i / 4 % 10, i / 40, md5(i::text), 'name' || i / 120, 0.02, 0, 0, 0,
  repeat(md5(i::text), 10)
FROM generate_series(:from / 20, :to / 20 - 1) s(i);

INSERT INTO orders (w, d, o, c, line_count, entered_at)
SELECT i % 4, i / 4 % 10, i / 40, i / 40, 10, now()
FROM generate_series(:from / 20, :to / 20 - 1) s(i);

INSERT INTO new_order
SELECT i % 4, i / 4 % 10, i / 40 FROM generate_series(:from / 20, :to / 20 - 1) s(i);

INSERT INTO order_line (w, d, o, line, item, quantity, amount, info)
SELECT i / 10 % 4, i / 40 % 10, i / 400, i % 10, i::bigint * 7919 % (:rows / 20), 5, i % 500,
  md5(i::text)
FROM generate_series(:from / 2, :to / 2 - 1) s(i);
