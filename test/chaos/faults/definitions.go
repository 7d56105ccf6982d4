package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/chaos/cluster"
)

// definitions is a client that creates and alters tables through each node in turn. Each table gets
// one row that contains the table's number.
type definitions struct {
	*scene
	prefix       string
	acknowledged []int
	stop         context.CancelFunc
	done         chan struct{}
}

// createTables starts a definitions client. The caller must stop it by calling check.
func (s *scene) createTables(ctx context.Context) *definitions {
	d := &definitions{scene: s, prefix: fmt.Sprintf("defined%d_", s.rnd.Uint32()), done: make(chan struct{})}
	ctx, d.stop = context.WithCancel(ctx)
	go func() {
		defer close(d.done)
		for i := 0; ctx.Err() == nil; i++ {
			call, cancel := context.WithTimeout(ctx, 3*time.Second)
			_, err := s.Nodes()[i%len(s.Nodes())].Client.SQL(call, fmt.Sprintf(`CREATE TABLE %[1]s%[2]d (id INT PRIMARY KEY) WITH (partitions = 1);
				ALTER TABLE %[1]s%[2]d ADD COLUMN n INT CHECK (n >= 0); INSERT INTO %[1]s%[2]d VALUES (1, %[2]d)`, d.prefix, i))
			cancel()
			if err == nil {
				d.acknowledged = append(d.acknowledged, i)
			}
			wait(ctx, 500*time.Millisecond)
		}
	}()
	return d
}

// check stops the client and verifies that every node has each acknowledged table and its row.
func (d *definitions) check(ctx context.Context) error {
	d.stop()
	<-d.done
	if len(d.acknowledged) == 0 {
		d.violation("write availability", "no table was created")
	}
	d.note("%d tables created", len(d.acknowledged))
	for _, n := range d.Nodes() {
		for _, i := range d.acknowledged {
			got, err := latest(ctx, n, fmt.Sprintf("SELECT list(n) FROM %s%d", d.prefix, i))
			if err != nil || got != fmt.Sprintf("[%d]", i) {
				d.violation("durability", "table %s%d at node %d has %s, %v", d.prefix, i, n.ID, got, err)
			}
		}
	}
	return ctx.Err()
}

// latest returns the first value of a query, as JSON. The query sees all acknowledged writes.
func latest(ctx context.Context, n *cluster.Node, sql string) (string, error) {
	body, err := json.Marshal(wire.SQLRequest{SQL: sql, AtLeast: "latest"})
	if err != nil {
		return "", err
	}
	var reply wire.SQLReply
	if err := n.Client.Call(ctx, http.MethodPost, "/v1/sql", "application/json", bytes.NewReader(body), nil, &reply); err != nil {
		return "", err
	}
	return string(reply.Results[len(reply.Results)-1].Rows[0][0]), nil
}
