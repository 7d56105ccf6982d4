package pgdialect

import (
	"bytes"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// system is a server under measurement.
type system struct {
	url        string
	conns      []*pgconn.PgConn
	copied     int
	inserted   atomic.Int64
	initialize sync.Once
}

const copyRows, tableRows = 100_000, 1_000_000

// BenchmarkProtocol reports the median rates of five alternating runs, and their ratio. Use -benchtime 1x.
func BenchmarkProtocol(b *testing.B) {
	systems := []*system{{url: startKalam(b)}, {url: pgtest.StartDurable(b).URL()}}
	for _, s := range systems {
		for range 64 {
			s.conns = append(s.conns, connect(b, s.url))
		}
		const columns = " (id bigint PRIMARY KEY, shop int, amount float8, note text);"
		must(b, s.conns[0].Exec(b.Context(), "CREATE TABLE copied"+columns+"CREATE TABLE inserted"+columns).Close())
	}
	compare := func(name string, rate func(*system, *testing.B) float64) {
		b.Run(name, func(b *testing.B) {
			var rates [2][]float64
			for turn := range 10 {
				rates[turn%2] = append(rates[turn%2], rate(systems[turn%2], b))
				slices.Sort(rates[turn%2])
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(rates[0][2], "kalam/s")
			b.ReportMetric(rates[1][2], "postgres/s")
			b.ReportMetric(rates[0][2]/rates[1][2], "ratio")
		})
	}
	compare("copy", (*system).copyIn)
	compare("result", (*system).result)
	for _, clients := range []int{1, 64} {
		compare(fmt.Sprint("read-", clients), func(s *system, b *testing.B) float64 {
			s.fill(b)
			return s.repeat(b, clients, "SELECT * FROM copied WHERE id = $1", func(n int64) int64 { return n * 7919 % tableRows })
		})
	}
	compare("insert-64", func(s *system, b *testing.B) float64 {
		return s.repeat(b, 64, "INSERT INTO inserted VALUES ($1, 7, 1.5, 'a note about the order')", func(int64) int64 { return s.inserted.Add(1) })
	})
	compare("pgbench", func(s *system, b *testing.B) float64 {
		s.initialize.Do(func() { s.pgbench(b, "-i") })
		rate, err := strconv.ParseFloat(regexp.MustCompile(`tps = (\S+)`).FindStringSubmatch(s.pgbench(b, "-n", "-c", "8", "-T", "2"))[1], 64)
		must(b, err)
		return rate
	})
}

func (s *system) pgbench(b *testing.B, args ...string) string {
	out, err := exec.Command("pgbench", append(args, s.url)...).CombinedOutput()
	if err != nil {
		b.Fatalf("pgbench: %v\n%s", err, out)
	}
	return string(out)
}

func (s *system) copyIn(b *testing.B) float64 {
	var data bytes.Buffer
	for end := s.copied + copyRows; s.copied < end; s.copied++ {
		fmt.Fprintf(&data, "%d\t%d\t%d.25\ta note about order %[1]d\n", s.copied, s.copied%1000, s.copied%97)
	}
	began := time.Now()
	_, err := s.conns[0].CopyFrom(b.Context(), &data, "COPY copied FROM STDIN")
	must(b, err)
	return copyRows / time.Since(began).Seconds()
}

func (s *system) fill(b *testing.B) {
	for s.copied < tableRows {
		s.copyIn(b)
	}
}

func (s *system) result(b *testing.B) float64 {
	s.fill(b)
	began := time.Now()
	tag, err := s.conns[0].ExecParams(b.Context(), "SELECT * FROM copied", nil, nil, nil, nil).Close()
	must(b, err)
	return float64(tag.RowsAffected()) / time.Since(began).Seconds()
}

// repeat runs a prepared statement for a second, and returns the rows per second.
func (s *system) repeat(b *testing.B, clients int, sql string, param func(int64) int64) float64 {
	var g errgroup.Group
	var sent, rows atomic.Int64
	began := time.Now()
	for _, c := range s.conns[:clients] {
		g.Go(func() error {
			_, err := c.Prepare(b.Context(), "", sql, nil)
			for err == nil && time.Since(began) < time.Second {
				var tag pgconn.CommandTag
				tag, err = c.ExecPrepared(b.Context(), "", [][]byte{strconv.AppendInt(nil, param(sent.Add(1)), 10)}, nil, nil).Close()
				rows.Add(tag.RowsAffected())
			}
			return err
		})
	}
	must(b, g.Wait())
	return float64(rows.Load()) / time.Since(began).Seconds()
}
