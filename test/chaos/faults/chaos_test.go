package faults

import (
	"context"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"kalamlog.dev/kalam/test/chaos/check"
	"kalamlog.dev/kalam/test/chaos/history"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestFaultsAreChosen(t *testing.T) {
	t.Parallel()
	names := func(o Options) string {
		all, err := o.Faults()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(all, " ")
	}
	replicas := names(Options{Nodes: 1, Replicas: 1})
	if replicas != "power-loss-voter power-loss-voter-and-replicas" {
		t.Errorf("with a read replica: %s", replicas)
	}
	if all := names(Options{Nodes: 3, Groups: 3}); all != strings.ReplaceAll(strings.Join(Names(), " "), " lying-disks "+replicas, "") {
		t.Errorf("all faults: %s", all)
	}
	one := names(Options{Nodes: 1})
	if strings.Contains(one, "isolate") || !strings.Contains(one, "power-loss-all") {
		t.Errorf("of one node: %s", one)
	}
	if short := names(Options{Nodes: 1, Short: true}); len(short) >= len(one) || !strings.Contains(short, "kill-all") {
		t.Errorf("the short form: %s", short)
	}
	if only := names(Options{Nodes: 3, Short: true, Only: []string{"slow-sync", "kill-all"}}); only != "kill-all slow-sync" {
		t.Errorf("those asked for: %s", only)
	}
	for _, wrong := range []Options{
		{Nodes: 3, Only: []string{"kil-all"}},
		{Nodes: 1, Only: []string{"isolate-leader"}},
		{Nodes: 1, Only: []string{"power-loss-voter"}},
		{Nodes: 3, Replicas: 1},
		{Nodes: 3, Groups: 3, Placed: true},
	} {
		if _, err := wrong.choose(); err == nil {
			t.Errorf("%v is accepted", wrong.Only)
		}
	}
}

func TestMajority(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fault fault
		nodes int
		want  bool
	}{
		{fault{majority: true}, 3, true},
		{fault{majority: true}, 1, false},
		{fault{single: true}, 1, true},
		{fault{}, 3, false},
	} {
		if got := c.fault.keepsMajority(c.nodes); got != c.want {
			t.Errorf("%+v with %d nodes: %v", c.fault, c.nodes, got)
		}
	}
}

// TestDamageIsNamed checks that a node that exits because of corruption must identify the damaged
// file. Any other exit is a violation.
func TestDamageIsNamed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		what, output string
		violations   int
	}{
		{"bit 3 of byte 7 flipped of state/000123.sst", "kalam: state store has failed: damaged file /d/state/000123.sst: checksum", 0},
		{"bit 3 of byte 7 flipped of state/000123.sst", "kalam: state store has failed: damaged file /d/state/000124.sst: checksum", 1},
		{"bit 3 of byte 7 flipped of raft/vm/1/x.log", `level=ERROR msg="raft panic" message="invalid record"`, 0},
		{"bit 3 of byte 7 flipped of segments/1/0/0.log", `level=ERROR msg="raft panic" message="invalid record"`, 1},
		{"bit 3 of byte 7 flipped of state/000123.sst", "", 1},
	} {
		var r Result
		r.damageFound(2, c.what, c.output)
		if len(r.Violations) != c.violations || len(r.Notes) != 1-c.violations {
			t.Errorf("%s, %q: %v, notes %v", c.what, c.output, r.Violations, r.Notes)
		}
	}
}

func TestReport(t *testing.T) {
	t.Parallel()
	ops := []history.Op{
		{Kind: history.Insert, Table: history.Events, Outcome: history.OK, Invoke: 2e9, Return: 3e9, Retried: "timeout"},
		{Kind: history.Upsert, Table: history.Registers, Outcome: history.OK, Invoke: 2e9, Return: 2.5e9},
		{Kind: history.Add, Table: history.Counters, Outcome: history.OK, Invoke: 2e9, Return: 2.2e9},
		{Kind: history.CAS, Table: history.Registers, Outcome: history.Fail, Code: "version_conflict"},
		{Kind: history.CAS, Table: history.Registers, Outcome: history.Info, Code: "timeout"},
		{Kind: history.Audit, Outcome: history.OK},
	}
	var during, after Result
	logs := map[string]history.Log{history.Events: {0: {{}, {}}}, history.Registers: {1: {{}}}}
	during.measure(ops, check.Fault{Began: 1e9, Ended: 5e9}, logs)
	after.measure(ops, check.Fault{Began: 1e9, Ended: 1.5e9}, logs)
	if during.Paused != 2800*time.Millisecond || during.Healed != 0 || after.Paused != 500*time.Millisecond || after.Healed != 1500*time.Millisecond {
		t.Errorf("paused for %v, %v; after the end %v, %v", during.Paused, after.Paused, during.Healed, after.Healed)
	}
	during.Fault, after.Fault = "during", "after"
	after.violate("rule", "it broke %d times", 2)
	after.note("node %d", 3)
	r := &Report{Seed: 7, Nodes: 3}
	r.add(during)
	r.add(after)
	r.add(Result{Fault: "(the end)"})
	var b strings.Builder
	if err := r.WriteMarkdown(&b); err != nil {
		t.Fatal(err)
	}
	want := `Nodes: 3. Seed: 7.

| fault | operations | ok | failed | unknown | changes | transfers | view reads | jobs | transactions | large | longest pause of writes | first after its end | violations |
|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|
| during | 6 | 4 | 1 | 1 | 3 | 0 | 1 | 0 | 0 | 0 | 2.8s | 0s | 0 |
| after | 6 | 4 | 1 | 1 | 3 | 0 | 1 | 0 | 0 | 0 | 500ms | 1.5s | 1 |
| (the end) | | | | | | | | | | | | | 0 |

- after: rule: it broke 2 times`
	if b.String() != want || r.Violations() != 1 {
		t.Errorf("%d violations, report\n%s\nwant\n%s", r.Violations(), b.String(), want)
	}
	for _, text := range []string{"timeout 1, version_conflict 1", "sent again after: timeout 1", "node 3", "VIOLATION rule: it broke 2 times"} {
		if !strings.Contains(after.line(), text) {
			t.Errorf("%q is not told in %s", text, after.line())
		}
	}
}

// TestRunNeedsSandbox checks that a run outside a sandbox does not modify the machine's network.
func TestRunNeedsSandbox(t *testing.T) {
	t.Parallel()
	if _, err := Run(context.Background(), Options{Nodes: 1, Short: true, Dir: t.TempDir(), Out: &strings.Builder{}}); err == nil || !strings.Contains(err.Error(), "sandbox") {
		t.Errorf("outside a sandbox: %v", err)
	}
	if _, err := Run(context.Background(), Options{Nodes: 1, Only: []string{"x"}}); err == nil {
		t.Error("a fault that does not exist is run")
	}
}

func TestCoverage(t *testing.T) {
	t.Parallel()
	var r Report
	appends := []history.ListStep{{Appended: true}}
	for i, ops := range [][]history.Op{
		{{Kind: history.Deliver, Outcome: history.Info}, {Kind: history.Lists, Outcome: history.Fail, Lists: appends}, {Kind: history.Lists, Outcome: history.OK}},
		{{Kind: history.Deliver, Outcome: history.OK}},
		{{Kind: history.Lists, Outcome: history.OK, Lists: appends}},
	} {
		var round, last Result
		round.measure(ops, check.Fault{}, nil)
		r.add(round)
		r.checkCoverage(&last)
		if len(last.Violations) != 2-i || len(last.Notes) != i {
			t.Errorf("after round %d: %s", i+1, last.details())
		}
	}
}
