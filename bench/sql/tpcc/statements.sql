-- The first line of a statement has its name and the variables that are its parameters. The columns
-- of a result set the variables of the same names.

-- read-customer: w d c
SELECT discount, last_name, tax FROM customer JOIN warehouse ON warehouse.w = customer.w
WHERE customer.w = $1 AND d = $2 AND c = $3;

-- next-order: w d
UPDATE district SET next_order = next_order + 1 WHERE w = $1 AND d = $2
RETURNING next_order - 1 AS o, tax;

-- add-order: w d o c lines
INSERT INTO orders VALUES ($1, $2, $3, $4, $5, NULL, now());

-- add-new-order: w d o
INSERT INTO new_order VALUES ($1, $2, $3);

-- read-item: item
SELECT name, price FROM item WHERE item = $1;

-- take-stock: w item quantity
UPDATE stock SET quantity = quantity - $3 + CASE WHEN quantity - $3 < 10 THEN 91 ELSE 0 END,
  ytd = ytd + $3, order_count = order_count + 1
WHERE w = $1 AND item = $2 RETURNING info;

-- add-line: w d o line item quantity price info
INSERT INTO order_line VALUES ($1, $2, $3, $4, $5, $6::int, $6::int * $7::numeric(5,2), $8, NULL);

-- find-customer: w d last_name
SELECT c, first_name, balance FROM customer WHERE w = $1 AND d = $2 AND last_name = $3
ORDER BY first_name;

-- pay-warehouse: w amount
UPDATE warehouse SET ytd = ytd + $2 WHERE w = $1 RETURNING name;

-- pay-district: w d amount
UPDATE district SET ytd = ytd + $3 WHERE w = $1 AND d = $2 RETURNING name;

-- pay-customer: w d c amount
UPDATE customer SET balance = balance - $4, payments = payments + 1
WHERE w = $1 AND d = $2 AND c = $3 RETURNING balance;

-- add-history: w d c amount
INSERT INTO history (w, d, c, amount, paid_at) VALUES ($1, $2, $3, $4, now());

-- last-order: w d c
SELECT o, carrier, entered_at FROM orders WHERE w = $1 AND d = $2 AND c = $3
ORDER BY o DESC LIMIT 1;

-- read-lines: w d o
SELECT item, quantity, amount, delivered_at FROM order_line WHERE w = $1 AND d = $2 AND o = $3;

-- oldest-order: w d
SELECT o FROM new_order WHERE w = $1 AND d = $2 ORDER BY o LIMIT 1 FOR UPDATE;

-- remove-new-order: w d o
DELETE FROM new_order WHERE w = $1 AND d = $2 AND o = $3;

-- set-carrier: w d o carrier
UPDATE orders SET carrier = $4 WHERE w = $1 AND d = $2 AND o = $3 RETURNING c;

-- deliver-lines: w d o
UPDATE order_line SET delivered_at = now() WHERE w = $1 AND d = $2 AND o = $3;

-- sum-lines: w d o
SELECT sum(amount) AS amount FROM order_line WHERE w = $1 AND d = $2 AND o = $3;

-- charge-customer: w d c amount
UPDATE customer SET balance = balance + $4, deliveries = deliveries + 1
WHERE w = $1 AND d = $2 AND c = $3;

-- read-district: w d
SELECT next_order AS o FROM district WHERE w = $1 AND d = $2;

-- low-stock: w d o quantity
SELECT count(DISTINCT s.item) FROM order_line l JOIN stock s ON s.w = l.w AND s.item = l.item
WHERE l.w = $1 AND l.d = $2 AND l.o < $3 AND l.o >= $3 - 20 AND s.quantity < $4;
