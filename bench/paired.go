package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync/atomic"

	"kalamlog.dev/kalam/test/process"
)

const (
	pairedTurns = 9      // of each build with each work
	pairedRows  = 20_000 // of the table that statements read and update
	pairedBatch = 1000   // rows of a bulk request
	pairedPath  = "/v1/tables/bench/messages/rows"
)

// pairedTarget is a server of one build.
type pairedTarget struct {
	*client
	server *process.Server
}

// pairedWork is a request that some clients repeat. n is unique among all requests.
type pairedWork struct {
	name    string
	clients int
	request func(t pairedTarget, n int) error
}

// paired compares the rates of this build and of -before in short alternating turns, which cancels most
// of the drift of a shared machine.
func (b *bench) paired(ctx context.Context) error {
	if b.before == "" {
		fmt.Fprintln(b.out, "  not measured: it needs -before")
		return nil
	}
	var alone, leaders, followers [2]*process.Server
	for i, binary := range []string{b.binary, b.before} {
		dir, err := os.MkdirTemp(b.dir, "paired-")
		if err != nil {
			return err
		}
		if alone[i], err = process.Start(ctx, process.Options{Binary: binary, Data: dir, Env: whenTold}); err != nil {
			return err
		}
		defer alone[i].Kill()
		n, err := (&bench{binary: binary, dir: b.dir}).three(ctx)
		if err != nil {
			return err
		}
		defer n.stop()
		leader, follower, err := n.roles(ctx)
		if err != nil {
			return err
		}
		leaders[i], followers[i] = n.servers[leader], n.servers[follower]
		for _, s := range []*process.Server{alone[i], leaders[i]} {
			if _, err := s.SQL(ctx, fmt.Sprintf(`CREATE SCHEMA bench; CREATE TABLE bench.messages%s; CREATE TABLE bench.counters (id INT PRIMARY KEY, n INT);
				INSERT INTO bench.counters SELECT range, 0 FROM range(%d)`, messages, pairedRows)); err != nil {
				return err
			}
		}
		if err := latest(ctx, followers[i]); err != nil {
			return err
		}
	}
	var requests atomic.Int64
	for _, at := range []struct {
		name    string
		servers [2]*process.Server
	}{{"one node", alone}, {"leader", leaders}, {"follower", followers}} {
		for _, w := range pairedWorks(ctx) {
			if err := b.comparePair(ctx, at.name, at.servers, w, &requests); err != nil {
				return fmt.Errorf("%s, %s: %w", at.name, w.name, err)
			}
		}
	}
	return nil
}

func pairedWorks(ctx context.Context) []pairedWork {
	write := func(t pairedTarget, n int) error { return t.post(pairedPath, row(0, n)) }
	read := func(query string) func(pairedTarget, int) error {
		return func(t pairedTarget, n int) error {
			return t.read("/v1/tables/bench/counters/rows/" + strconv.Itoa(n%pairedRows) + query)
		}
	}
	statement := func(sql string) func(pairedTarget, int) error {
		return func(t pairedTarget, _ int) error {
			_, err := t.server.SQL(ctx, sql)
			return err
		}
	}
	load := func(t pairedTarget, n int) error {
		rows := make([][]byte, pairedBatch)
		for i := range rows {
			rows[i] = row(1, n*pairedBatch+i)
		}
		return t.post(pairedPath, fmt.Appendf(nil, "[%s]", bytes.Join(rows, []byte(","))))
	}
	return []pairedWork{
		{"write", 1, write},
		{"write", 64, write},
		{"key read", 64, read("")},
		{"latest key read", 64, read("?at_least=latest")},
		{"bulk load", 4, load},
		{"transaction", 8, statement("BEGIN; SELECT n FROM bench.counters WHERE id = 1 FOR SHARE; UPDATE bench.counters SET n = n + 1 WHERE id = 2; COMMIT")},
		{"GROUP BY", 2, statement("SELECT id % 10, sum(n) FROM bench.counters GROUP BY 1")},
		{"bulk UPDATE", 1, statement("UPDATE bench.counters SET n = n + 1 WHERE id < 5000")},
	}
}

// comparePair reports the median ratio of the rates of two servers in adjacent turns.
func (b *bench) comparePair(ctx context.Context, at string, servers [2]*process.Server, w pairedWork, requests *atomic.Int64) error {
	targets := [2]pairedTarget{{newClient(servers[0].URL), servers[0]}, {newClient(servers[1].URL), servers[1]}}
	ratios := make([]float64, pairedTurns)
	for turn := range ratios {
		var rates [2]float64
		for _, i := range []int{turn % 2, 1 - turn%2} {
			t, err := closedLoop(ctx, w.clients, b.each/pairedTurns, func(_, _ int) error { return w.request(targets[i], int(requests.Add(1))) })
			if err != nil {
				return err
			}
			rates[i] = t.completionRate(w.clients)
		}
		ratios[turn] = rates[0] / rates[1]
	}
	slices.Sort(ratios)
	median := ratios[pairedTurns/2]
	b.report(fmt.Sprintf("%s, %s, %d clients", at, w.name, w.clients), median, "%.2f of the earlier rate   (quartiles %.2f and %.2f)",
		median, ratios[pairedTurns/4], ratios[pairedTurns*3/4])
	return nil
}
