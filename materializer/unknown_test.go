package materializer

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/mutation"
)

func (l *ledger) systemRow(id log.TableID, values ...datum.Value) mutation.Mutation {
	l.t.Helper()
	t := l.m.Catalog().TableByID(id)
	m, err := t.RowMutation(mutation.Upsert, append(values, make([]datum.Value, len(t.Schema().Columns)-len(values))...))
	if err != nil {
		l.t.Fatal(err)
	}
	return m
}

// redefine returns the mutation that replaces the definition of t, with one text of its JSON replaced.
func (l *ledger) redefine(t *catalog.Table, text, by string) mutation.Mutation {
	l.t.Helper()
	values, err := catalogstore.EncodeDefinition(t)
	if err != nil || !strings.Contains(values[5].Str(), text) {
		l.t.Fatalf("no %s in %v: %v", text, values[5], err)
	}
	values[5] = datum.JSONOf(strings.Replace(values[5].Str(), text, by, 1))
	return l.systemRow(catalog.SystemTables, values...)
}

func TestApplyStopsAtWhatItDoesNotUnderstand(t *testing.T) {
	l := newLedger(t)
	users := l.createTable(usersTable(1))
	l.mustWrite(l.row(users, mutation.Insert, big(1), str("ann"), big(10)))
	encode := func(m mutation.Mutation) []byte {
		return mutation.EncodeBatch(&mutation.Batch{Budget: meter.AllowanceOf(meter.DefaultSteps), Mutations: []mutation.Mutation{m}})
	}
	edited := func(raw []byte, at int, b byte) []byte { raw[at] = b; return raw }
	insert := l.row(users, mutation.Insert, big(2), str("bob"), big(1))
	head := len(mutation.EncodeBatch(&mutation.Batch{Budget: meter.AllowanceOf(meter.DefaultSteps)}))
	patch := encode(l.patch(users, 1, "n", column("n")))
	future := expr.Call{Name: "future"}
	check, _ := json.Marshal([]catalog.Constraint{{Name: "c", Expr: expr.Encode(future)}})
	system := insert
	system.Partition.Table = 999
	wider := l.systemRow(catalog.SystemJobs, str("id"))
	wider.Schema, wider.Row[1] = 9, 9
	literal := encode(l.patch(users, 1, "n", lit(datum.Value{})))

	for want, payload := range map[string][]byte{
		"batch: unknown format":            edited(encode(insert), 0, mutation.BatchFormat+1),
		"mutation: unknown format or op":   edited(encode(insert), head, 0),
		"unknown row format 3":             edited(encode(insert), bytes.Index(encode(insert), insert.Row), 3),
		"unknown version 9 of system.jobs": encode(wider),
		"node or type":                     edited(literal, len(literal)-1, 99),
		"unknown system table 999":         encode(system),
		"unknown version, node or type":    edited(patch, bytes.Index(patch, expr.Encode(column("n")))+1, 99),
		`function "future" does not`:       encode(l.patch(users, 1, "n", future)),
		"operator <=> is not":              encode(l.patch(users, 1, "n", op("<=>", column("n"), column("n")))),
		`unknown field "queue"`:            encode(l.redefine(users, `"options":{`, `"queue":true,"options":{`)),
		`unknown field "imaginary"`:        encode(l.redefine(users, `"name":"n"`, `"name":"n","imaginary":1`)),
		`unknown table type "future"`:      encode(l.redefine(users, `"shared"`, `"future"`)),
		"has an unknown type":              encode(l.redefine(users, `"type":{"kind":`, `"type":{"kind":9`)),
		"unknown default function":         encode(l.redefine(users, `"name":"n"`, `"name":"n","default":{"func":"future"}`)),
		`constraint "c"`:                   encode(l.redefine(users, `"options":{`, `"checks":`+string(check)+`,"options":{`)),
		`unknown field "materialized"`:     encode(l.systemRow(catalog.SystemViews, str("app"), str("v"), str(""), datum.JSONOf(`{"materialized":true}`))),
		`unknown field "cpu"`:              encode(l.systemRow(catalog.SystemRoles, str("ann"), datum.Value{}, datum.Value{}, datum.Value{}, datum.Value{}, datum.JSONOf(`{"cpu":1}`))),
		`unknown field "tables"`:           encode(l.systemRow(catalog.SystemTokens, str("id"), str("root"), str(""), datum.JSONOf(`{"tables":["t"]}`))),
		`"TAKE" is not a privilege`:        encode(l.systemRow(catalog.SystemGrants, str("public"), str("app"), big(0), str(""), str("TAKE"), str("root"))),
		"run a newer release":              encode(l.systemRow(catalog.SystemCluster, str(FeatureProperty), str((feature.Latest + 1).String()))),
	} {
		s := l.begin()
		_, err := s.step.Apply(log.EntryMeta{Group: 1, Index: l.index + 1}, payload, s)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "newer release") {
			t.Errorf("got %v, want a stop at %s", err, want)
		}
		l.m.step.batch.Discard()
	}

	// An entry of an earlier release keeps its result, and this release does not propose such a one.
	receipt, _ := l.Propose(t.Context(), mutation.EncodeBatch(&mutation.Batch{Mutations: []mutation.Mutation{l.patch(users, 1, "n", future)}}))
	if _, err := decodeReceipt(receipt, nil); !problem.Is(err, problem.UnknownFunction) {
		t.Errorf("a batch without a budget: %v", err)
	}
	w, before := NewWriter(l), l.index
	w.catalog = l.m.Catalog
	_, err := w.Write(context.Background(), &mutation.Batch{Mutations: []mutation.Mutation{l.patch(users, 1, "n", op("+", column("n"), future))}})
	if !problem.Is(err, problem.UnknownFunction) || l.index != before {
		t.Errorf("%d entries were proposed: %v", l.index-before, err)
	}
}

func TestWriterRequiresAFeatureVersion(t *testing.T) {
	l := newLedger(t)
	l.m.features.SetRaiser(func(context.Context, feature.Version) (string, error) { return "node 3 supports only version 1", nil })
	w := l.m.Writer(new(log.Log))
	const want = "CREATE QUEUE needs feature version 2, but the cluster has version 1: node 3 supports only version 1"
	if p := problem.As(w.Require(t.Context(), 2, "CREATE QUEUE")); p == nil || p.Code != problem.Unsupported || p.Message != want {
		t.Errorf("got %v, want %q", p, want)
	}
	l.mustWrite(l.systemRow(catalog.SystemCluster, str(FeatureProperty), str("2")))
	if err := w.Require(t.Context(), 2, "CREATE QUEUE"); err != nil {
		t.Error(err)
	}
}

func TestFeatureVersionNeverFalls(t *testing.T) {
	l := newLedger(t)
	l.mustWrite(l.systemRow(catalog.SystemCluster, str(FeatureProperty), str("2")))
	l.refused(problem.VersionConflict, l.systemRow(catalog.SystemCluster, str(FeatureProperty), str("1")))
	if err := l.m.features.Require(t.Context(), 2, "it"); err != nil {
		t.Error(err)
	}
}
