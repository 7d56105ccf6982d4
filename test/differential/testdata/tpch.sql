-- The 22 business questions of the TPC-H benchmark (Transaction Processing Performance Council), written
-- for a reduced schema. The parameters suit the generator in tpch_test.go. This is not a TPC-H result.

CREATE TABLE region (id int PRIMARY KEY, name text);
CREATE TABLE nation (id int PRIMARY KEY, name text, region int);
CREATE TABLE supplier (id int PRIMARY KEY, name text, nation int, balance numeric(12,2), note text);
CREATE TABLE customer (id int PRIMARY KEY, name text, nation int, phone text, balance numeric(12,2), segment char(10));
CREATE TABLE part (id int PRIMARY KEY, name text, brand text, kind text, size int, container text);
CREATE TABLE partsupp (part int, supplier int, stock int, cost numeric(12,2), PRIMARY KEY (part, supplier));
CREATE TABLE orders (id bigint PRIMARY KEY, customer int, status char(1), total numeric(12,2), placed date, priority text, note text);
CREATE TABLE lineitem (ord bigint, line int, part int, supplier int, quantity numeric(12,2), price numeric(12,2),
  discount numeric(12,2), tax numeric(12,2), returned char(1), status char(1), shipped date, promised date, received date,
  instruction text, mode text, PRIMARY KEY (ord, line))

-- 1: totals of the shipped items
SELECT returned, status, sum(quantity) AS units, sum(price) AS gross, sum(price * (1 - discount)) AS net,
  sum(price * (1 - discount) * (1 + tax)) AS charged, avg(quantity) AS mean_units, avg(price) AS mean_price,
  avg(discount) AS mean_discount, count(*) AS items
FROM lineitem WHERE shipped <= date '1996-12-01' - interval '90 days' GROUP BY returned, status ORDER BY returned, status

-- 2: the cheapest suppliers of some parts in a region
SELECT s.balance, s.name, n.name AS nation, p.id, s.note FROM part p, supplier s, partsupp ps, nation n, region r
WHERE p.id = ps.part AND s.id = ps.supplier AND p.size = 5 AND p.kind LIKE '%tin' AND s.nation = n.id AND n.region = r.id AND r.name = 'r0'
  AND ps.cost = (SELECT min(ps.cost) FROM partsupp ps, supplier s, nation n, region r
    WHERE p.id = ps.part AND s.id = ps.supplier AND s.nation = n.id AND n.region = r.id AND r.name = 'r0')
ORDER BY s.balance DESC, n.name, s.name, p.id LIMIT 100

-- 3: the most valuable orders that were not shipped by a date
SELECT l.ord, sum(l.price * (1 - l.discount)) AS revenue, o.placed, o.priority FROM customer c, orders o, lineitem l
WHERE c.segment = 'retail' AND c.id = o.customer AND l.ord = o.id AND o.placed < date '1996-01-15' AND l.shipped > date '1996-01-15'
GROUP BY l.ord, o.placed, o.priority ORDER BY revenue DESC, o.placed, l.ord LIMIT 10

-- 4: orders with a late item
SELECT o.priority, count(*) AS late FROM orders o
WHERE o.placed >= date '1995-07-01' AND o.placed < date '1995-07-01' + interval '6 months'
  AND EXISTS (SELECT * FROM lineitem l WHERE l.ord = o.id AND l.promised < l.received)
GROUP BY o.priority ORDER BY o.priority

-- 5: domestic revenue
SELECT n.name, sum(l.price * (1 - l.discount)) AS revenue FROM customer c, orders o, lineitem l, supplier s, nation n, region r
WHERE c.id = o.customer AND l.ord = o.id AND l.supplier = s.id AND c.nation = s.nation AND s.nation = n.id AND n.region = r.id
  AND r.name = 'r0' AND o.placed >= date '1995-01-01' AND o.placed < date '1995-01-01' + interval '1 year'
GROUP BY n.name ORDER BY revenue DESC

-- 6: the cost of some discounts
SELECT sum(price * discount) AS forgone FROM lineitem
WHERE shipped >= date '1995-01-01' AND shipped < date '1995-01-01' + interval '1 year' AND discount BETWEEN 0.05 - 0.01 AND 0.05 + 0.01 AND quantity < 24

-- 7: trade between two nations
SELECT seller, buyer, yr, sum(volume) AS revenue FROM (
  SELECT n1.name AS seller, n2.name AS buyer, extract(year FROM l.shipped) AS yr, l.price * (1 - l.discount) AS volume
  FROM supplier s, lineitem l, orders o, customer c, nation n1, nation n2
  WHERE s.id = l.supplier AND o.id = l.ord AND c.id = o.customer AND s.nation = n1.id AND c.nation = n2.id
    AND (n1.name = 'n0' AND n2.name = 'n1' OR n1.name = 'n1' AND n2.name = 'n0') AND l.shipped BETWEEN date '1995-03-01' AND date '1996-10-31') trade
GROUP BY seller, buyer, yr ORDER BY seller, buyer, yr

-- 8: the market share of a nation in a region
SELECT yr, sum(CASE WHEN seller = 'n0' THEN volume ELSE 0 END) / sum(volume) AS portion FROM (
  SELECT extract(year FROM o.placed) AS yr, l.price * (1 - l.discount) AS volume, n2.name AS seller
  FROM part p, supplier s, lineitem l, orders o, customer c, nation n1, nation n2, region r
  WHERE p.id = l.part AND s.id = l.supplier AND l.ord = o.id AND o.customer = c.id AND c.nation = n1.id AND n1.region = r.id
    AND r.name = 'r0' AND s.nation = n2.id AND o.placed BETWEEN date '1995-03-01' AND date '1996-10-31' AND p.kind = 'plain tin') market
GROUP BY yr ORDER BY yr

-- 9: profit by nation and year
SELECT seller, yr, sum(margin) AS profit FROM (
  SELECT n.name AS seller, extract(year FROM o.placed) AS yr, l.price * (1 - l.discount) - ps.cost * l.quantity AS margin
  FROM part p, supplier s, lineitem l, partsupp ps, orders o, nation n
  WHERE s.id = l.supplier AND ps.supplier = l.supplier AND ps.part = l.part AND p.id = l.part AND o.id = l.ord AND s.nation = n.id
    AND p.name LIKE '%red%') sales
GROUP BY seller, yr ORDER BY seller, yr DESC

-- 10: the customers who return most
SELECT c.id, c.name, sum(l.price * (1 - l.discount)) AS lost, c.balance, n.name AS nation, c.phone FROM customer c, orders o, lineitem l, nation n
WHERE c.id = o.customer AND l.ord = o.id AND o.placed >= date '1995-06-01' AND o.placed < date '1995-06-01' + interval '9 months'
  AND l.returned = 'R' AND c.nation = n.id
GROUP BY c.id, c.name, c.balance, c.phone, n.name ORDER BY lost DESC, c.id LIMIT 5

-- 11: the parts that are a large share of a nation's stock
SELECT ps.part, sum(ps.cost * ps.stock) AS worth FROM partsupp ps, supplier s, nation n
WHERE ps.supplier = s.id AND s.nation = n.id AND n.name = 'n0' GROUP BY ps.part
HAVING sum(ps.cost * ps.stock) > (SELECT sum(ps.cost * ps.stock) * 0.08 FROM partsupp ps, supplier s, nation n
  WHERE ps.supplier = s.id AND s.nation = n.id AND n.name = 'n0')
ORDER BY worth DESC

-- 12: late deliveries by mode and priority
SELECT l.mode, sum(CASE WHEN o.priority = 'urgent' OR o.priority = 'high' THEN 1 ELSE 0 END) AS pressing,
  sum(CASE WHEN o.priority <> 'urgent' AND o.priority <> 'high' THEN 1 ELSE 0 END) AS other
FROM orders o, lineitem l
WHERE o.id = l.ord AND l.mode IN ('air', 'sea') AND l.promised < l.received AND l.shipped < l.promised
  AND l.received >= date '1996-01-01' AND l.received < date '1996-01-01' + interval '1 year'
GROUP BY l.mode ORDER BY l.mode

-- 13: customers by their number of orders
SELECT n, count(*) AS customers FROM (
  SELECT c.id, count(o.id) FROM customer c LEFT OUTER JOIN orders o ON c.id = o.customer AND o.note NOT LIKE '%gift%wrap%' GROUP BY c.id) counts (id, n)
GROUP BY n ORDER BY customers DESC, n DESC

-- 14: the share of promoted parts
SELECT 100.00 * sum(CASE WHEN p.kind LIKE 'promo%' THEN l.price * (1 - l.discount) ELSE 0 END) / sum(l.price * (1 - l.discount)) AS percentage
FROM lineitem l, part p WHERE l.part = p.id AND l.shipped >= date '1995-09-01' AND l.shipped < date '1995-09-01' + interval '4 months'

-- 15: the suppliers with the highest revenue
CREATE VIEW revenue_$dialect (supplier, total) AS SELECT supplier, sum(price * (1 - discount)) FROM lineitem
  WHERE shipped >= date '1996-01-01' AND shipped < date '1996-01-01' + interval '3 months' GROUP BY supplier;
SELECT s.id, s.name, r.total FROM supplier s, revenue_$dialect r
WHERE s.id = r.supplier AND r.total = (SELECT max(total) FROM revenue_$dialect) ORDER BY s.id

-- 16: suppliers without complaints for each sort of part
SELECT p.brand, p.kind, p.size, count(DISTINCT ps.supplier) AS suppliers FROM partsupp ps, part p
WHERE p.id = ps.part AND p.brand <> 'b2' AND p.kind NOT LIKE 'promo%' AND p.size IN (5, 15)
  AND ps.supplier NOT IN (SELECT id FROM supplier WHERE note LIKE '%many%complaints%')
GROUP BY p.brand, p.kind, p.size ORDER BY suppliers DESC, p.brand, p.kind, p.size

-- 17: the yearly revenue from unusually small quantities
SELECT sum(l.price) / 7.0 AS yearly FROM lineitem l, part p
WHERE p.id = l.part AND p.brand = 'b0' AND p.container = 'box' AND l.quantity < (SELECT 0.5 * avg(quantity) FROM lineitem WHERE part = p.id)

-- 18: large orders
SELECT c.name, c.id, o.id AS ord, o.placed, o.total, sum(l.quantity) AS units FROM customer c, orders o, lineitem l
WHERE o.id IN (SELECT ord FROM lineitem GROUP BY ord HAVING sum(quantity) > 80) AND c.id = o.customer AND o.id = l.ord
GROUP BY c.name, c.id, o.id, o.placed, o.total ORDER BY o.total DESC, o.placed, o.id LIMIT 10

-- 19: the revenue from three classes of parts
SELECT sum(l.price * (1 - l.discount)) AS revenue FROM lineitem l, part p
WHERE (p.id = l.part AND p.brand = 'b0' AND p.container IN ('box', 'bag') AND l.quantity >= 1 AND l.quantity <= 1 + 20
    AND p.size BETWEEN 1 AND 5 AND l.mode IN ('air', 'rail') AND l.instruction = 'by hand')
  OR (p.id = l.part AND p.brand = 'b1' AND p.container IN ('box', 'can') AND l.quantity >= 10 AND l.quantity <= 10 + 20
    AND p.size BETWEEN 1 AND 10 AND l.mode IN ('air', 'rail') AND l.instruction = 'by hand')
  OR (p.id = l.part AND p.brand = 'b2' AND p.container IN ('bag', 'can') AND l.quantity >= 20 AND l.quantity <= 20 + 20
    AND p.size BETWEEN 1 AND 15 AND l.mode IN ('air', 'rail') AND l.instruction = 'by hand')

-- 20: suppliers with excess stock
SELECT s.name, s.note FROM supplier s, nation n
WHERE s.id IN (SELECT ps.supplier FROM partsupp ps WHERE ps.part IN (SELECT id FROM part WHERE name LIKE 'red%')
    AND ps.stock > (SELECT 0.5 * sum(l.quantity) FROM lineitem l WHERE l.part = ps.part AND l.supplier = ps.supplier
      AND l.shipped >= date '1995-01-01' AND l.shipped < date '1995-01-01' + interval '1 year'))
  AND s.nation = n.id AND n.name = 'n0'
ORDER BY s.name

-- 21: suppliers who alone delayed an order that had several
SELECT s.name, count(*) AS delayed FROM supplier s, lineitem l1, orders o, nation n
WHERE s.id = l1.supplier AND o.id = l1.ord AND o.status = 'F' AND l1.received > l1.promised
  AND EXISTS (SELECT * FROM lineitem l2 WHERE l2.ord = l1.ord AND l2.supplier <> l1.supplier)
  AND NOT EXISTS (SELECT * FROM lineitem l3 WHERE l3.ord = l1.ord AND l3.supplier <> l1.supplier AND l3.received > l3.promised)
  AND s.nation = n.id AND n.name = 'n0'
GROUP BY s.name ORDER BY delayed DESC, s.name LIMIT 100

-- 22: wealthy customers without orders
SELECT country, count(*) AS customers, sum(balance) AS total FROM (
  SELECT substring(c.phone FROM 1 FOR 2) AS country, c.balance FROM customer c
  WHERE substring(c.phone FROM 1 FOR 2) IN ('11', '22')
    AND c.balance > (SELECT avg(balance) FROM customer WHERE balance > 0.00 AND substring(phone FROM 1 FOR 2) IN ('11', '22'))
    AND NOT EXISTS (SELECT * FROM orders o WHERE o.customer = c.id)) idle
GROUP BY country ORDER BY country
