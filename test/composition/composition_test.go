package composition

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

const recordFile = "testdata/refused.txt"

func TestMain(m *testing.M) {
	code := m.Run()
	fixture.RemoveBinary()
	os.Exit(code)
}

// cell identifies one combination.
type cell struct{ change, dependent, setting string }

// record has the reasons why cells do not work.
type record map[cell]string

// readRecord reads lines of the form "change | dependent | settings | reason".
func readRecord(t *testing.T) record {
	text, err := os.ReadFile(recordFile)
	if err != nil {
		t.Fatal(err)
	}
	r := record{}
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), " | ", 4)
		for s := range strings.FieldsSeq(fields[2]) {
			r[cell{fields[0], fields[1], s}] = fields[3]
		}
	}
	return r
}

func (r record) String() string {
	settings := map[[3]string][]string{}
	for c, reason := range r {
		key := [3]string{c.change, c.dependent, reason}
		settings[key] = append(settings[key], c.setting)
	}
	var lines []string
	for key, all := range settings {
		slices.Sort(all)
		lines = append(lines, fmt.Sprintf("%s | %s | %s | %s\n", key[0], key[1], strings.Join(all, " "), key[2]))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// settingsOf returns the settings for a change. CI runs only those for shared tables.
func settingsOf(c change) (all []setting) {
	for _, k := range tableKinds[:suite.Size(1, len(tableKinds))] {
		for _, d := range dialects {
			if k.isIn(c.kinds) && cmp.Or(c.dialect, d.changes) == d.changes && (k.name == "shared" || d.defines == d.changes) {
				all = append(all, setting{c, k, d, false}, setting{c, k, d, true})
			}
		}
	}
	return all
}

// runner runs trials on one server.
type runner struct {
	server   *process.Server
	group    int // of the tables
	trials   int
	recorded record
	got      record // also has the working cells, with an empty reason
}

// try runs some dependents together. If that fails as a whole, it tries each half.
func (r *runner) try(t *testing.T, s setting, all []dependent) {
	if len(all) == 0 {
		return
	}
	r.trials++
	x := &trial{setting: s, ctx: t.Context(), server: r.server, group: r.group, schema: fmt.Sprintf("s%d", 1000+r.trials)}
	reasons, refused := x.outcomes(all)
	if refused && len(all) > 1 {
		r.try(t, s, all[:len(all)/2])
		r.try(t, s, all[len(all)/2:])
		return
	}
	for i, d := range all {
		c := cell{s.name, d.name, s.String()}
		r.got[c] = reasons[i]
		switch {
		case rewrites():
		case strings.HasPrefix(reasons[i], broken), reasons[i] != "" && r.recorded[c] == "":
			t.Errorf("%s: %s", d.name, reasons[i])
		case reasons[i] == "" && r.recorded[c] != "":
			t.Errorf("%s works, but is recorded as %q; run with -rewrite", d.name, r.recorded[c])
		}
	}
}

func (r *runner) run(t *testing.T, s setting) {
	var working []dependent
	for _, d := range dependents {
		switch {
		case !s.kind.isIn(d.kinds):
		case r.recorded[cell{s.name, d.name, s.String()}] == "":
			working = append(working, d)
		default:
			r.try(t, s, []dependent{d})
		}
	}
	r.try(t, s, working)
}

// startServer starts a server with the user ann.
func startServer(t *testing.T, env ...string) *process.Server {
	suite.Long(t)
	server, err := process.Start(t.Context(), process.Options{Binary: fixture.Binary(t), Data: t.TempDir(), Env: env})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	if _, err := server.SQL(t.Context(), "CREATE USER ann"); err != nil {
		t.Fatal(err)
	}
	return server
}

// rewrites reports whether the flag -rewrite of package datadriven is set.
func rewrites() bool { return flag.Lookup("rewrite").Value.String() == "true" }

// runAll runs every nth setting.
func (r *runner) runAll(t *testing.T, n int) {
	count := 0
	for _, c := range changes {
		for _, s := range settingsOf(c) {
			if count++; count%n == 0 {
				t.Run(c.name+"/"+s.String(), func(t *testing.T) { r.run(t, s) })
			}
		}
	}
}

// TestSecondGroup expects the results of TestComposition for tables in another Raft group than the catalog's.
func TestSecondGroup(t *testing.T) {
	if rewrites() {
		t.Skip("TestComposition records the results")
	}
	for _, c := range []struct {
		name, spillRows string
		every           int // a prime, so that the sample has all dialects and modes
	}{{"small", "0", suite.Size(5, 1)}, {"large", "1", suite.Size(11, 3)}} {
		t.Run(c.name, func(t *testing.T) {
			server := startServer(t, "KALAM_CLUSTER_GROUPS=2", "KALAM_LIMITS_TRANSACTION_SPILL_ROWS="+c.spillRows)
			(&runner{server: server, group: 2, recorded: readRecord(t), got: record{}}).runAll(t, c.every)
		})
	}
}

func TestComposition(t *testing.T) {
	r := &runner{server: startServer(t), group: 1, recorded: readRecord(t), got: record{}}
	r.runAll(t, 1)
	verdicts := map[string]int{}
	for _, reason := range r.got {
		verdict, _, _ := strings.Cut(reason, ":")
		verdicts[verdict]++
	}
	t.Logf("%d of %d cells work; all verdicts: %v", verdicts[""], len(r.got), verdicts)
	if rewrites() {
		maps.Copy(r.recorded, r.got)
		maps.DeleteFunc(r.recorded, func(_ cell, reason string) bool { return reason == "" })
		if err := os.WriteFile(recordFile, []byte(r.recorded.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
