package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	batchRows   = 1000 // in a request
	loadClients = 4
)

// parcel is a file of encoded rows, which is made before the clock starts. It has no name.
type parcel struct {
	*os.File
	ends []int64 // of each batch
}

func pack(dir string, l loader, v *variant, rows int) (*parcel, error) {
	file, err := os.CreateTemp(dir, "rows")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, err
	}
	p := &parcel{File: file}
	var (
		batch []byte
		end   int64
	)
	for i := range rows {
		batch = l.encode(batch, v, v.at(i))
		if (i+1)%batchRows != 0 && i+1 < rows {
			continue
		}
		if _, err := file.Write(batch); err != nil {
			return nil, err
		}
		end += int64(len(batch))
		p.ends, batch = append(p.ends, end), batch[:0]
	}
	return p, nil
}

// send loads all batches from loadClients clients.
func (p *parcel) send(ctx context.Context, l loader, table string) error {
	var next atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for w := range loadClients {
		g.Go(func() error {
			for i := next.Add(1) - 1; i < int64(len(p.ends)); i = next.Add(1) - 1 {
				begin := int64(0)
				if i > 0 {
					begin = p.ends[i-1]
				}
				batch := make([]byte, p.ends[i]-begin)
				if _, err := p.ReadAt(batch, begin); err != nil {
					return err
				}
				if err := l.load(ctx, w, table, batch); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// fill creates a table and loads its first rows. It returns how long the loading took.
func (r *run) fill(ctx context.Context, l loader, table string, v *variant, p *parcel) (took time.Duration, err error) {
	if err := l.create(ctx, table, v); err != nil {
		return 0, err
	}
	if err := r.rest(ctx); err != nil {
		return 0, err
	}
	began := time.Now()
	if w, ok := l.(copier); ok {
		err = w.copyAll(ctx, table, io.NewSectionReader(p, 0, p.ends[len(p.ends)-1]))
	} else {
		err = p.send(ctx, l, table)
	}
	return time.Since(began), err
}

// loading is what a system loads, and its figures of each turn.
type loading struct {
	loader
	parcel            *parcel
	table             string // that it has loaded last
	load, first, next []float64
}

// loads measures bulk loads and, right after each, a GROUP BY over the new rows. The systems take
// turns.
func (r *run) loads(ctx context.Context, v *variant) error {
	var all []*loading
	parcels := map[string]*parcel{} // by their first row: most systems load the same text
	for _, l := range r.loaders() {
		first := string(l.encode(nil, v, v.at(0)))
		if parcels[first] == nil {
			p, err := pack(r.dir, l, v, r.rows)
			if err != nil {
				return err
			}
			defer p.Close()
			parcels[first] = p
		}
		all = append(all, &loading{loader: l, parcel: parcels[first]})
	}
	for turn := range r.turns {
		for i := range all {
			l := all[(i+turn)%len(all)]
			if err := r.load(ctx, l, v); err != nil {
				return fmt.Errorf("%s: %w", l.name(), err)
			}
		}
	}
	for _, l := range all {
		if err := r.emitLoads(l, v); err != nil {
			return err
		}
	}
	return nil
}

// loaders returns the ways to load rows.
func (r *run) loaders() (all []loader) {
	for _, s := range r.systems {
		if l, ok := s.(loader); ok {
			all = append(all, l)
		}
		if p, ok := s.(*postgres); ok {
			all = append(all, oneCopy{p})
		}
	}
	return all
}

// load is one turn of a system.
func (r *run) load(ctx context.Context, l *loading, v *variant) error {
	l.table = r.table(v)
	took, err := r.fill(ctx, l.loader, l.table, v, l.parcel)
	if err != nil {
		return err
	}
	l.load = append(l.load, float64(r.rows)/took.Seconds())
	q, ok := l.loader.(querier)
	if _, again := l.loader.(copier); !ok || again { // the same system has answered after its other load
		return nil
	}
	const queries = 4
	times := make([]time.Duration, queries)
	for i := range times {
		began := time.Now()
		if err := q.query(ctx, v.query(l.table)); err != nil {
			return err
		}
		times[i] = time.Since(began)
	}
	l.first, l.next = append(l.first, median(times[:1])), append(l.next, median(times[1:]))
	return r.settle(ctx)
}

// emitLoads reports the medians of a system, and the last table of a Kalam.
func (r *run) emitLoads(l *loading, v *variant) error {
	for _, f := range []struct {
		work   string
		values []float64
	}{{"load", l.load}, {"GROUP BY after a load, first", l.first}, {"GROUP BY after a load, next", l.next}} {
		if len(f.values) == 0 {
			continue
		}
		slices.Sort(f.values)
		if err := r.emit(f.work, v, l.name(), f.values[r.turns/2]); err != nil {
			return err
		}
	}
	if _, ok := l.loader.(kalam); !ok {
		return nil
	}
	return r.out.Encode(report{Variant: v.String(), System: l.name(), Table: l.table, Query: v.query("TABLE")})
}
