package query

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
)

var recordViews = flag.String("record-views", "", "file to which TestEveryOperator or TestRandomLookupJoins writes its log, for the tests of package materializer")

// recorder keeps the proposed batches in the order of the log.
type recorder struct {
	*log.Log
	mu      sync.Mutex
	batches []byte
	count   atomic.Int64
}

func (r *recorder) ProposeTo(ctx context.Context, group log.GroupID, batch []byte, o log.ProposeOptions) (log.Receipt, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.count.Add(1)
	r.batches = append(binary.AppendUvarint(r.batches, uint64(len(batch))), batch...)
	return r.Log.ProposeTo(ctx, group, batch, o)
}

// TestEveryOperator has every operator and every kind of derived table on the same sources.
func TestEveryOperator(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	r := s.record()
	f := newViewFuzzer(s, rand.New(rand.NewPCG(1, 2)), "a", "b", "c")
	for _, shape := range viewShapes {
		f.exec(f.write())
		f.define(shape, 0)
	}
	// A replay has a clock that starts at 1,000,000 microseconds and adds one for each entry.
	f.exec(`CREATE TABLE e (stream INT, version BIGINT, PRIMARY KEY (stream, version)) WITH (type = 'events');
		CREATE QUEUE q WITH (ordered_by = 'stream') AS SELECT * FROM e;
		CREATE MATERIALIZED VIEW periodic WITH (refresh = '1 hour') AS SELECT median(v) AS v FROM a;
		CREATE MATERIALIZED VIEW failing AS SELECT id, s::INT AS n FROM a;
		CREATE MATERIALIZED VIEW timed AS SELECT id FROM a WHERE now() BETWEEN to_timestamp(1 + id * 0.00005) AND to_timestamp(1.0001 + id * 0.00005);
		CREATE OR REPLACE MATERIALIZED VIEW failing AS SELECT id, s::INT AS n, v FROM b`)
	for i := range 10 {
		f.exec(f.write() + fmt.Sprintf("; INSERT INTO e (stream) VALUES (%d); TAKE 1 FROM q", i%3))
		if now := 1_000_000 + r.count.Load(); i%2 == 0 { // the number of the job in a replay
			f.exec(fmt.Sprintf("DELETE FROM q WHERE _job IN (%d, %d, %d, %d)", now-3, now-2, now-1, now))
		}
	}
	f.compare()
	r.save(s)
}

// record makes s propose its batches through a recorder.
func (s *stack) record() *recorder {
	r := &recorder{Log: s.log}
	s.must(s.Close())
	s.writer = s.state.Writer(r)
	s.openEngine()
	return r
}

// save closes the engine, and writes the file of -record-views.
func (r *recorder) save(s *stack) {
	if s.must(s.Close()); *recordViews != "" {
		var file bytes.Buffer
		z := gzip.NewWriter(&file)
		z.Write(r.batches)
		s.must(z.Close())
		s.must(os.WriteFile(*recordViews, file.Bytes(), 0o644))
	}
}
