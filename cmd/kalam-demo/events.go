package main

import (
	"context"
	"encoding/json"
	"errors"
)

// project appends earthquakes to one stream for each seismic network, and follows a view of them.
func (d *demo) project(ctx context.Context) error {
	const view = `SELECT network, count(*) AS reports, max(magnitude) AS strongest FROM demo.reports GROUP BY network`
	_, err := d.server.SQL(ctx, `
		CREATE TABLE demo.reports (network TEXT, version BIGINT, magnitude DOUBLE, PRIMARY KEY (network, version)) WITH (type = 'events');
		CREATE MATERIALIZED VIEW demo.networks AS `+view)
	if err != nil {
		return err
	}
	d.say("   demo.networks is %s", view)
	live, err := d.subscribe(ctx, `SELECT * FROM demo.networks`, "")
	if err != nil {
		return err
	}
	defer live.close()
	for _, kind := range []string{"subscribed", "ready"} {
		if _, err := live.awaitKind(ctx, kind); err != nil {
			return err
		}
	}
	quakes := d.quakes[:min(len(d.quakes), 200)]
	sent, correct := map[string]int{}, 0
	for _, q := range quakes {
		network := q.ID[:2]
		sent[network]++
		if _, err := d.server.SQL(ctx, `INSERT INTO demo.reports (network, magnitude) VALUES ($1, $2)`, network, q.Magnitude); err != nil {
			return err
		}
		e, err := live.await(ctx)
		if err != nil {
			return err
		}
		if e.kind == "update" {
			e.Row = e.New
		}
		var row struct {
			Network string
			Reports int
		}
		if err := json.Unmarshal(e.Row, &row); err != nil {
			return err
		}
		if row.Network == network && row.Reports == sent[network] {
			correct++
		}
	}
	streams, err := d.count(ctx, `SELECT count(*) FROM demo.networks n
		WHERE reports = (SELECT max(version) FROM demo.reports r WHERE r.network = n.network)`)
	if err != nil {
		return err
	}
	return errors.Join(check(d, "events whose new count the live query received", correct, len(quakes)),
		check(d, "streams whose version equals their count in the view", streams, int64(len(sent))))
}
