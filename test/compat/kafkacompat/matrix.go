package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// matrix records which features work with each client on a broker.
type matrix struct {
	site       *site // for the frameworks, which run only if site.judges is set
	clients    []client
	features   []feature
	frameworks []framework
	only       *regexp.Regexp // matches client/feature
	limit      time.Duration  // timeout for a client
	complaints io.Writer      // receives the output of clients that fail

	mu    sync.Mutex
	cells map[string]string // by client/feature
}

// The possible values of a cell.
const (
	works  = "yes"
	fails  = "**no**"
	absent = "–" // the client has no such feature
)

// abreast is the number of clients that run concurrently. They are idle most of the time.
const abreast = 3

// run fills the cells.
func (m *matrix) run(ctx context.Context) {
	m.cells = map[string]string{}
	run := time.Now().Unix() // keeps names unique across runs on the same broker
	var busy sync.WaitGroup
	places := make(chan struct{}, abreast)
	for i, f := range m.features {
		for _, c := range m.clients {
			name := c.name + "/" + f.name
			if !m.only.MatchString(name) {
				continue
			}
			places <- struct{}{}
			busy.Go(func() {
				defer func() { <-places }()
				t := &trial{client: c, broker: m.site.broker, topic: fmt.Sprintf("compat-%d-%d-%s", run, i, c.name)}
				m.fill(ctx, name, m.limit, func(ctx context.Context) error { return f.try(ctx, t) })
			})
		}
	}
	busy.Wait()
	for _, f := range m.frameworks {
		if !m.only.MatchString(f.name) {
			continue
		}
		m.fill(ctx, f.name, f.limit, func(ctx context.Context) error {
			s := *m.site
			s.prefix, s.dir = fmt.Sprintf("compat-%d-%s", run, f.name), filepath.Join(s.dir, f.name)
			if err := os.MkdirAll(s.dir, 0o700); err != nil {
				return err
			}
			return f.try(ctx, &s)
		})
	}
}

func (m *matrix) fill(ctx context.Context, name string, limit time.Duration, try func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	err := try(ctx)
	cell := works
	switch {
	case errors.Is(err, errLacks):
		cell = absent
	case err != nil:
		cell = fails
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cells[name] = cell
	fmt.Fprintf(m.complaints, "%s: %s after %.1f s\n", name, strings.Trim(cell, "*"), time.Since(began).Seconds())
	if cell == fails {
		fmt.Fprintf(m.complaints, "  %s\n", strings.ReplaceAll(err.Error(), "\n", "\n  "))
	}
}

// verdict returns an error if any cell failed or no cell was run. The error names the failed cells.
func (m *matrix) verdict() error {
	if len(m.cells) == 0 {
		return fmt.Errorf("no cell is called %s", m.only)
	}
	var failed []string
	for name, cell := range m.cells {
		if cell == fails {
			failed = append(failed, name)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	slices.Sort(failed)
	return fmt.Errorf("%d of %d do not work: %s", len(failed), len(m.cells), strings.Join(failed, ", "))
}

// print prints the completed cells as Markdown tables.
func (m *matrix) print(out io.Writer) {
	titles := []string{""}
	for _, c := range m.clients {
		titles = append(titles, c.name)
	}
	var rows [][]string
	for _, f := range m.features {
		row := []string{f.what}
		for _, c := range m.clients {
			row = append(row, m.cells[c.name+"/"+f.name])
		}
		rows = append(rows, row)
	}
	table(out, titles, rows)
	rows = nil
	for _, f := range m.frameworks {
		rows = append(rows, []string{f.what, m.cells[f.name]})
	}
	table(out, []string{"", ""}, rows)
}

// table prints the rows that contain at least one result.
func table(out io.Writer, titles []string, rows [][]string) {
	rows = slices.DeleteFunc(rows, func(row []string) bool { return strings.Join(row[1:], "") == "" })
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(out, "| %s |\n|%s\n", strings.Join(titles, " | "), strings.Repeat("---|", len(titles)))
	for _, row := range rows {
		fmt.Fprintf(out, "| %s |\n", strings.Join(row, " | "))
	}
	fmt.Fprintln(out)
}
