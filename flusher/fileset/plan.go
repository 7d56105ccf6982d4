// Package fileset writes the changes of a table into the sharded Parquet files of one run, and reads
// runs back in offset order. It does not change the manifest.
package fileset

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/row"
)

// Options are the settings for new files. flusher.Options describes them.
type Options struct {
	Strategies      *shard.Registry
	DefaultStrategy string
	FileRows        int64
	Memory          int64
}

// Plan says how the rows of a table are encoded and divided into files.
type Plan struct {
	options  Options
	table    *catalog.Table
	layout   *datafile.Layout
	strategy shard.Strategy
	sharding string // its name
	groups   shardGroups
}

// NewPlan returns a plan with a single file for rows within some extents; see Group.
func NewPlan(o Options, t *catalog.Table, extents extent.Table) (p *Plan, err error) {
	p = &Plan{options: o, table: t, sharding: cmp.Or(t.Options.Sharding, o.DefaultStrategy)}
	if p.strategy, err = o.Strategies.Strategy(p.sharding); err != nil {
		return nil, err
	}
	if p.layout, err = datafile.NewLayout(t.Schema()); err != nil {
		return nil, err
	}
	p.layout = p.layout.WithDigits(extents)
	return p, nil
}

// shardGroups says which shards share a file. If the table names a strategy, each shard has its own
// file. Otherwise a flush writes no more files than it has rows for, because every query opens all
// of them. Shards that share a file follow each other by name, so that the files of an ordered
// strategy hold different ranges of keys.
type shardGroups struct {
	alone bool     // each shard has its own file
	first []string // of all files but the first, ascending: the first shard in it
}

// samples is the number of places at which Sample reads a partition's log.
const samples = 4

// Group plans the files for a number of rows. sample estimates the relative sizes of the shards.
func (p *Plan) Group(total int64, sample func() (map[string]int, error)) error {
	files := int(min(total/p.options.FileRows, shard.MaxShards))
	p.groups = shardGroups{alone: p.table.Options.Sharding != "" || files >= p.strategy.ShardCount()}
	if p.groups.alone || files <= 1 {
		return nil
	}
	rows, err := sample()
	p.groups = groupByRows(rows, files)
	return err
}

// groupByRows cuts the shards into so many files of about the same size, or fewer.
func groupByRows(rows map[string]int, files int) shardGroups {
	total := 0
	for _, n := range rows {
		total += n
	}
	var d shardGroups
	before := 0
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		if before*files >= total*(len(d.first)+1) {
			d.first = append(d.first, name)
		}
		before += rows[name]
	}
	return d
}

// file returns the number of the file that a shard belongs to.
func (d *shardGroups) file(shard string) int {
	return sort.Search(len(d.first), func(i int) bool { return d.first[i] > shard })
}

// files returns how many files there are at most.
func (d *shardGroups) files(shards int) int {
	if d.alone {
		return shards
	}
	return len(d.first) + 1
}

// Sample counts the rows of shards at a few places of the log.
func (p *Plan) Sample(l host.LogReader, starts, ends map[log.PartitionID]log.Offset) (map[string]int, error) {
	rows := map[string]int{}
	s := sharder{plan: p}
	for id, end := range ends {
		from := starts[id]
		for i := range log.Offset(samples) {
			records, err := l.Read(log.Partition{Table: p.table.ID, ID: id}, from+(end-from)*i/samples, host.SampleBytes)
			if err != nil {
				return nil, fmt.Errorf("look into the log of partition %d: %w", id, err)
			}
			for _, r := range records {
				c, err := row.DecodeChange(r)
				if err != nil {
					return nil, fmt.Errorf("decode change: %w", err)
				}
				row, err := p.table.DecodeRow(ImageOf(&c))
				if err != nil {
					return nil, fmt.Errorf("decode change at offset %d of partition %d: %w", c.Offset, id, err)
				}
				name := s.shard(row, id)
				if _, known := rows[name]; !known {
					name = strings.Clone(name)
				}
				rows[name]++
			}
		}
	}
	return rows, nil
}
