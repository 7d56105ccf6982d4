package main

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// whole returns a batch of ten rows that is stored once.
func whole(batch int64) storedBatch {
	return storedBatch{Batch: batch, Count: 10, Sum: 100*batch + 45, Timely: 10}
}

func TestCompare(t *testing.T) {
	for name, c := range map[string]struct {
		outcome outcome // of batch 1
		stored  []storedBatch
		want    tally
	}{
		"acknowledged":           {acknowledged, []storedBatch{whole(1)}, tally{acknowledged: 10, useful: 10}},
		"lost":                   {acknowledged, nil, tally{acknowledged: 10, lost: 10}},
		"partly lost":            {acknowledged, []storedBatch{{1, 7, 91, 7}}, tally{acknowledged: 10, useful: 7, lost: 3}},
		"twice":                  {acknowledged, []storedBatch{{1, 20, 290, 20}}, tally{acknowledged: 10, useful: 10, duplicated: 10}},
		"one in another's place": {acknowledged, []storedBatch{{1, 10, 144, 10}}, tally{acknowledged: 10, useful: 10, duplicated: 1}},
		"refused":                {refused, nil, tally{}},
		"refused but stored":     {refused, []storedBatch{{1, 1, 10, 1}}, tally{forbidden: 1}},
		"never sent":             {failed, []storedBatch{whole(2)}, tally{forbidden: 10}},
		"given up":               {failed, []storedBatch{whole(1)}, tally{}},
		"given up, twice":        {failed, []storedBatch{{1, 20, 290, 20}}, tally{duplicated: 10}},
		"partly after the load":  {unfinished, []storedBatch{{1, 10, 145, 4}}, tally{useful: 4}},
		"abandoned":              {unfinished, nil, tally{}},
	} {
		if got := compare("", 10, []outcome{unfinished, c.outcome}, c.stored); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func passing() result {
	return result{
		nodes: 3, factor: 10, tallies: []tally{{name: "topic", share: 0.5}, {name: "kcat", acknowledged: 1, share: 0.4}, {name: "bystander"}},
		memory: memoryLimit, unflushed: unflushedLimit, p99: time.Millisecond, recovery: time.Second,
	}
}

func TestEachGateCanFail(t *testing.T) {
	for want, violate := range map[string]func(*result){
		"kcat: 2 rows are duplicates":         func(r *result) { r.tallies[1].duplicated = 2 },
		"topic: 3 acknowledged rows are lost": func(r *result) { r.tallies[0].lost = 3 },
		"kcat: 4 rows are stored that were":   func(r *result) { r.tallies[1].forbidden = 4 },
		"no write was acknowledged":           func(r *result) { r.tallies[1].acknowledged = 0 },
		"the Raft terms have advanced by 1":   func(r *result) { r.elections = 1 },
		"node 2 was killed":                   func(r *result) { r.deaths = []string{"node 2 was killed"} },
		"a node has used 2048 MiB":            func(r *result) { r.uncapped, r.memory = errors.New("no root"), 2<<30 },
		"of the topic were not flushed":       func(r *result) { r.unflushed++ },
	} {
		r := passing()
		violate(&r)
		err := report([]result{passing(), r}, new(strings.Builder))
		if err == nil || !strings.HasPrefix(err.Error(), "3 nodes, 10x: ") || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("got %v, want only %s", err, want)
		}
	}
}

func TestGoalsAndAMissingCapAreOnlyReported(t *testing.T) {
	slow := passing()
	slow.tallies[1].share, slow.p99, slow.recovery, slow.uncapped = 0, time.Second, longestRecovery, errors.New("no root")
	var out strings.Builder
	if err := report([]result{passing(), slow}, &out); err != nil {
		t.Error(err)
	}
	text := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"90 % 50 % (missed)", "50+40 50+0", "1ms 1s (missed)", "1s over 20s (missed)", "NO MEMORY CAP"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, &out)
		}
	}
}

func TestPercentile(t *testing.T) {
	var latencies []time.Duration
	for n := range 200 {
		latencies = append(latencies, time.Duration(200-n))
	}
	if all, one := percentile(latencies, 99), percentile(latencies[:1], 99); all != 198 || one != 200 {
		t.Errorf("got %d and %d", all, one)
	}
}
