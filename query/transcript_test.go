package query

import (
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// TestTranscripts runs testdata/*.txt: user=, namespace= and params=(a, b) of the command sql set
// the request. The command grant lets all users use the tables of a schema, as they may use those of
// the default one; topic makes a topic as a Kafka client does. The answers are the same whether the
// tables share a Raft group or not.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, f := range files {
		name := strings.TrimSuffix(filepath.Base(f), ".txt")
		for _, groups := range []int{1, 3} {
			if groups > 1 && (name == "transaction" || name == "migrations" || name == "changing_views") {
				// their transactions write to several tables: TestWritesToTablesOfSeveralGroups
				continue
			}
			if groups > 1 && name == "explainviews" {
				continue // a join looks up only the tables of its own group
			}
			if groups > 1 && rewriting() {
				continue // both would write one file at the same time
			}
			t.Run(fmt.Sprintf("%s/groups=%d", name, groups), func(t *testing.T) {
				if groups > 1 {
					suite.Long(t)
				}
				t.Parallel()
				s := openGroups(t, groups)
				session := s.OpenSession()
				defer session.Close(t.Context())
				datadriven.RunTest(t, f, func(t *testing.T, d *datadriven.TestData) string { return s.transcript(t, d, session) })
			})
		}
	}
}

// The answers are also the same if every write of several rows is a large transaction.
func TestTranscriptsOnDisk(t *testing.T) {
	suite.Long(t)
	if rewriting() {
		t.Skip("TestTranscripts writes the files")
	}
	for _, name := range []string{"dml", "policies", "hiddenrows", "queues", "user", "sequences", "migrations", "columns"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openStack(t).spillAt(1)
			session := s.OpenSession()
			defer session.Close(t.Context())
			datadriven.RunTest(t, "testdata/"+name+".txt", func(t *testing.T, d *datadriven.TestData) string { return s.transcript(t, d, session) })
		})
	}
}

// rewriting reports whether files of expected answers are written anew.
func rewriting() bool {
	f := flag.Lookup("rewrite")
	return f != nil && f.Value.String() == "true"
}

func (s *stack) transcript(t *testing.T, d *datadriven.TestData, session *Session) string {
	if d.Cmd == "grant" {
		s.grant(rights.Everybody, strings.TrimSpace(d.Input), ordinary)
		return ""
	}
	if d.Cmd == "topic" {
		change := catalog.TopicChange{Name: strings.TrimSpace(d.Input), Topic: catalog.Topic{Partitions: 1}}
		if err := s.CreateTopic(as(""), change); err != nil {
			d.Fatalf(t, "create the topic: %v", err)
		}
		return ""
	}
	if d.Cmd != "sql" {
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}
	var user string
	r, run := Request{SQL: d.Input, Describe: d.HasArg("describe")}, s.Run
	for _, a := range d.CmdArgs {
		switch a.Key {
		case "session":
			run = session.Run
		case "user":
			user = a.Vals[0]
		case "namespace":
			r.Namespace = a.Vals[0]
		case "key":
			r.IdempotencyKey = a.Vals[0]
		case "params":
			for _, v := range a.Vals {
				r.Params = append(r.Params, param(v))
			}
		}
	}
	var c collect
	err := run(as(user), r, &c)
	var out strings.Builder
	for _, res := range c.results {
		out.WriteString(res.print())
	}
	if err != nil {
		out.WriteString(printError(err))
	}
	return out.String()
}

// param reads a parameter of a transcript as JSON would be read.
func param(s string) datum.Value {
	for _, k := range []datum.Kind{datum.Integer, datum.BigInt, datum.Double, datum.Bool} {
		if v, err := datum.CastValue(datum.TextOf(s), datum.Type{Kind: k}); err == nil && v.String() == s {
			return v
		}
	}
	if s == "null" {
		return datum.Value{}
	}
	return datum.TextOf(s)
}
