package main

import (
	"context"
	"fmt"
	"time"

	"kalamlog.dev/kalam/test/process"
)

// The compacted table has so many rows, each in so many versions.
const (
	compactedRows     = 500_000
	compactedVersions = 5
)

// compaction measures a much-updated table before, during and after its automatic compaction.
func (b *bench) compaction(ctx context.Context) error {
	s, err := b.fresh(ctx)
	if err != nil {
		return err
	}
	defer s.Kill()
	if err := loadVersions(ctx, s); err != nil {
		return err
	}
	time.Sleep(2 * b.each) // the state store sorts its files
	during := b.otherWriter(s)
	if err := during("no job", func() error { time.Sleep(b.each); return nil }); err != nil {
		return err
	}
	if err := b.groupFacts(ctx, s, "before compaction"); err != nil {
		return err
	}
	if _, err := s.SQL(ctx, `ALTER TABLE facts SET (history = '1s')`); err != nil {
		return err
	}
	if err := awaitTrue(ctx, s, `SELECT count(*) > 0 FROM system.jobs WHERE kind = 'compact'`); err != nil {
		return err
	}
	if err := during("compaction", func() error { return awaitStored(ctx, s, compactedRows) }); err != nil {
		return err
	}
	b.ratio("p99 during compaction over idle", "other writer, compaction, p99 ms", "other writer, no job, p99 ms", "at most 1.3")
	return b.groupFacts(ctx, s, "after compaction")
}

// loadVersions writes and flushes all versions of the rows.
func loadVersions(ctx context.Context, s *process.Server) error {
	_, err := s.SQL(ctx, "CREATE TABLE facts"+facts+"; CREATE TABLE other"+facts)
	for version := 1; err == nil && version <= compactedVersions; version++ {
		for at := 0; err == nil && at < compactedRows; at += 50_000 {
			_, err = s.SQL(ctx, fmt.Sprintf(`INSERT OR REPLACE INTO facts (id, shop, amount)
				SELECT range, hash(range) %% 1000, hash(range + %d) %% 100000 FROM range(%d, %d)`, version, at, at+50_000))
		}
		if err == nil {
			_, err = s.SQL(ctx, `FLUSH TABLE facts`)
		}
		if err == nil {
			err = awaitStored(ctx, s, version*compactedRows)
		}
	}
	return err
}

const factFiles = ` FROM system.data_files JOIN system.tables ON id = table_id WHERE name = 'facts'`

// groupFacts reports the time of a GROUP BY and the size of the files.
func (b *bench) groupFacts(ctx context.Context, s *process.Server, state string) error {
	t, err := closedLoop(ctx, 1, b.each, func(int, int) error {
		_, err := s.SQL(ctx, `SELECT shop, sum(amount) FROM facts GROUP BY shop`)
		return err
	})
	if err != nil {
		return err
	}
	size, err := s.SQL(ctx, `SELECT round(sum(bytes) / 1e6, 1)`+factFiles)
	if err == nil {
		b.report("GROUP BY "+state+", ms", t.at(.5), "%.1f   (%s MB of files)", t.at(.5), size[0].Rows[0][0])
	}
	return err
}

func awaitStored(ctx context.Context, s *process.Server, rows int) error {
	return awaitTrue(ctx, s, fmt.Sprint(`SELECT sum(rows) = `, rows, factFiles))
}

// awaitTrue repeats a query until it returns true.
func awaitTrue(ctx context.Context, s *process.Server, sql string) error {
	for {
		results, err := s.SQL(ctx, sql)
		if err != nil || string(results[0].Rows[0][0]) == "true" {
			return err
		}
		time.Sleep(250 * time.Millisecond)
	}
}
