package flusher

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"

	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// shardGroups says which shards share a file. If the table names a strategy, each shard has its own
// file. Otherwise a flush writes no more files than it has rows for, because every query opens all
// of them. Shards that share a file follow each other by name, so that the files of an ordered
// strategy hold different ranges of keys.
type shardGroups struct {
	alone bool     // each shard has its own file
	first []string // of all files but the first, ascending: the first shard in it
}

// samples is at how many places the log of a partition is looked into to see which shards are
// large.
const samples = 4

// groupShards plans the files of p. sample estimates the relative sizes of the shards.
func (f *Flusher) groupShards(p *plan, sample func(*plan) (map[string]int, error)) (shardGroups, error) {
	shards, files := p.strategy.ShardCount(), int(min(p.total/f.options.FileRows, shard.MaxShards))
	if p.table.Options.Sharding != "" || files >= shards {
		return shardGroups{alone: true}, nil
	}
	if files <= 1 {
		return shardGroups{}, nil
	}
	rows, err := sample(p)
	if err != nil {
		return shardGroups{}, err
	}
	return groupByRows(rows, files), nil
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

// sample counts the rows of shards at a few places of the log.
func (f *Flusher) sample(p *plan) (map[string]int, error) {
	rows := map[string]int{}
	s := sharder{plan: p}
	for id, end := range p.ends {
		from := p.flushed[id]
		for i := range log.Offset(samples) {
			records, err := f.options.Log.Read(log.Partition{Table: p.table.ID, ID: id}, from+(end-from)*i/samples, sampleBytes)
			if err != nil {
				return nil, fmt.Errorf("look into the log of partition %d: %w", id, err)
			}
			for _, r := range records {
				c, err := row.DecodeChange(r)
				if err != nil {
					return nil, fmt.Errorf("decode change: %w", err)
				}
				row, err := p.table.DecodeRow(imageOf(&c))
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
