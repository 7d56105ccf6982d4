package nexmark

import "fmt"

// Query is one of Nexmark's queries in Kalam's SQL.
type Query struct {
	Name string
	SQL  string
}

const (
	validBids = ` FROM auction a JOIN bid b ON b.auction = a.id WHERE b.ts BETWEEN a.ts AND a.expires`
	day       = `strftime(ts, '%Y-%m-%d')`
	minute    = `strftime(ts, '%H:%M')`
)

var statistics = byPrice("*", "bids") + ", " + byPrice("DISTINCT bidder", "bidders") + ", " + byPrice("DISTINCT auction", "auctions")

// byPrice returns the columns of a count in total and in three price ranges.
func byPrice(argument, name string) string {
	return fmt.Sprintf(`count(%[1]s) AS %[2]s,
		count(%[1]s) FILTER (WHERE price < 10000) AS low_%[2]s,
		count(%[1]s) FILTER (WHERE price >= 10000 AND price < 1000000) AS middle_%[2]s,
		count(%[1]s) FILTER (WHERE price >= 1000000) AS high_%[2]s`, argument, name)
}

// Queries lists q0 to q22. The event time breaks ties, and q12 uses the time of the write as the
// processing time. The result of q10 is not partitioned by time.
var Queries = []Query{
	{Name: "q0", SQL: `SELECT auction, bidder, price, ts, extra FROM bid`},
	{Name: "q1", SQL: `SELECT auction, bidder, price * 0.908 AS euros, ts, extra FROM bid`},
	{Name: "q2", SQL: `SELECT auction, price FROM bid WHERE mod(auction, 123) = 0`},
	{Name: "q3", SQL: `SELECT p.name, p.city, p.state, a.id FROM auction a JOIN person p ON p.id = a.seller
		WHERE a.category = 10 AND p.state IN ('CA', 'ID', 'OR')`},
	{Name: "q4", SQL: `SELECT category, avg(price) AS average
		FROM (SELECT a.category, max(b.price) AS price` + validBids + ` GROUP BY a.id, a.category) GROUP BY category`},
	{Name: "q5", SQL: `WITH counts AS (
			SELECT auction, opens, count(*) AS bids
			FROM bid, generate_series(time_bucket(INTERVAL '2 seconds', ts) - INTERVAL '8 seconds', ts, INTERVAL '2 seconds') AS w(opens)
			GROUP BY auction, opens)
		SELECT c.auction, c.bids
		FROM counts c JOIN (SELECT opens, max(bids) AS bids FROM counts GROUP BY opens) m ON m.opens = c.opens AND m.bids = c.bids`},
	{Name: "q6", SQL: `SELECT seller, avg(price) OVER (PARTITION BY seller ORDER BY ts ROWS 10 PRECEDING) AS average
		FROM (SELECT a.seller, b.price, b.ts, row_number() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.ts) AS place` + validBids + `)
		WHERE place <= 1`},
	{Name: "q7", SQL: `SELECT b.auction, b.bidder, b.price, b.ts, b.extra
		FROM bid b JOIN (SELECT time_bucket(INTERVAL '10 seconds', ts) AS opens, max(price) AS price FROM bid GROUP BY 1) m ON m.price = b.price
		WHERE b.ts BETWEEN m.opens AND m.opens + INTERVAL '10 seconds'`},
	{Name: "q8", SQL: `SELECT p.id, p.name, p.opens
		FROM (SELECT DISTINCT id, name, time_bucket(INTERVAL '10 seconds', ts) AS opens FROM person) p
		JOIN (SELECT DISTINCT seller, time_bucket(INTERVAL '10 seconds', ts) AS opens FROM auction) a ON a.seller = p.id AND a.opens = p.opens`},
	{Name: "q9", SQL: `SELECT id, item, description, initial_bid, reserve, ts, expires, seller, category, extra, auction, bidder, price, bid_ts, bid_extra
		FROM (SELECT a.*, b.auction, b.bidder, b.price, b.ts AS bid_ts, b.extra AS bid_extra,
			row_number() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.ts) AS place` + validBids + `)
		WHERE place <= 1`},
	{Name: "q10", SQL: `SELECT auction, bidder, price, ts, extra, ` + day + ` AS bid_day, ` + minute + ` AS bid_minute FROM bid`},
	{Name: "q11", SQL: `WITH
			gaps AS (SELECT bidder, ts, ts > lag(ts) OVER (PARTITION BY bidder ORDER BY ts) + INTERVAL '10 seconds' AS gap FROM bid),
			visits AS (SELECT bidder, ts, count(*) FILTER (WHERE gap) OVER (PARTITION BY bidder ORDER BY ts) AS visit FROM gaps)
		SELECT bidder, count(*) AS bids, min(ts) AS opens, max(ts) + INTERVAL '10 seconds' AS closes FROM visits GROUP BY bidder, visit`},
	{Name: "q12", SQL: `SELECT bidder, count(*) AS bids, opens, opens + INTERVAL '10 seconds' AS closes
		FROM (SELECT bidder, time_bucket(INTERVAL '10 seconds', _timestamp) AS opens FROM bid) GROUP BY bidder, opens`},
	{Name: "q13", SQL: `SELECT b.auction, b.bidder, b.price, b.ts, s.name FROM bid b JOIN side s ON s.id = mod(b.auction, 10000)`},
	{Name: "q14", SQL: `SELECT auction, bidder, price * 0.908 AS euros,
			CASE WHEN hour(ts) BETWEEN 8 AND 18 THEN 'dayTime' WHEN hour(ts) IN (7, 19) THEN 'otherTime' ELSE 'nightTime' END AS time_of_day,
			ts, extra, char_length(extra) - char_length(replace(extra, 'c', '')) AS letters
		FROM bid WHERE price * 0.908 > 1000000 AND price * 0.908 < 50000000`},
	{Name: "q15", SQL: `SELECT ` + day + ` AS bid_day, ` + statistics + ` FROM bid GROUP BY ` + day},
	{Name: "q16", SQL: `SELECT channel, ` + day + ` AS bid_day, max(` + minute + `) AS last_minute, ` + statistics + `
		FROM bid GROUP BY channel, ` + day},
	{Name: "q17", SQL: `SELECT auction, ` + day + ` AS bid_day, ` + byPrice("*", "bids") + `,
			min(price) AS lowest, max(price) AS highest, avg(price) AS average, sum(price) AS total
		FROM bid GROUP BY auction, ` + day},
	{Name: "q18", SQL: `SELECT auction, bidder, price, channel, url, ts, extra
		FROM (SELECT *, row_number() OVER (PARTITION BY bidder, auction ORDER BY ts DESC) AS place FROM bid) WHERE place <= 1`},
	{Name: "q19", SQL: `SELECT * FROM (SELECT *, row_number() OVER (PARTITION BY auction ORDER BY price DESC, ts) AS place FROM bid) WHERE place <= 10`},
	{Name: "q20", SQL: `SELECT b.*, a.item, a.description, a.initial_bid, a.reserve, a.ts AS auction_ts, a.expires, a.seller, a.category, a.extra AS auction_extra
		FROM bid b JOIN auction a ON a.id = b.auction WHERE a.category = 10`},
	{Name: "q21", SQL: `SELECT * FROM (
			SELECT auction, bidder, price, channel,
				CASE lower(channel) WHEN 'apple' THEN '0' WHEN 'google' THEN '1' WHEN 'facebook' THEN '2' WHEN 'baidu' THEN '3'
				ELSE regexp_extract(url, '(&|^)channel_id=([^&]*)', 2) END AS channel_id
			FROM bid)
		WHERE channel_id <> ''`},
	{Name: "q22", SQL: `SELECT auction, bidder, price, channel,
		split_part(url, '/', 4) AS dir1, split_part(url, '/', 5) AS dir2, split_part(url, '/', 6) AS dir3 FROM bid`},
}
