package duck

import (
	"context"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
)

// mirrorSnapshot is the state of a mirror as a snapshot sees it.
type mirrorSnapshot struct {
	step
	checked map[string]*checkedFile
}

// Pruned counts the data files and row groups of a table, and how many of them a query has to read.
type Pruned struct {
	Files, AllFiles   int
	Groups, AllGroups int // row groups; Groups counts those that may contain a result row
}

// Prune determines which data files of a table a query must read: those with at least one row group
// for whose bounds match returns true. source is a subquery to use instead of the table's view, or
// instead of its full view if full is set. It is empty if no file can be skipped and none is
// remote, and is valid until the snapshot is closed.
func (s *Snapshot) Prune(ctx context.Context, table log.TableID, full bool, match func(datafile.Bounds) bool) (source string, p Pruned, err error) {
	i := slices.IndexFunc(s.mirrorSnapshots, func(p mirrorSnapshot) bool { return p.next.table != nil && p.next.table.ID == table })
	if i < 0 || s.mirrorSnapshots[i].next.manifest == nil {
		return "", p, nil
	}
	ms := &s.mirrorSnapshots[i]
	keep := make(map[string]bool, len(ms.next.manifest.Files))
	for _, f := range ms.next.manifest.Files {
		var groups []datafile.Bounds
		c, known := ms.checked[f.Path]
		if known {
			groups = c.bounds
		}
		matching := 0
		for _, g := range groups {
			if match(g) {
				matching++
			}
		}
		p.AllFiles++
		p.AllGroups += len(groups)
		p.Groups += matching
		if keep[f.Path] = matching > 0 || !known; keep[f.Path] {
			p.Files++
		}
	}
	if p.Files == p.AllFiles && !ms.next.remote {
		return "", p, s.pin(ctx, ms.next.manifest.Files)
	}
	columns := VisibleColumns(ms.next.table)
	if full {
		columns = FullColumns(ms.next.table)
	}
	var parts []filePart
	var files []manifest.File
	for _, part := range ms.fileParts() {
		if part.keepOnly(keep); len(part.files) > 0 {
			parts, files = append(parts, part), append(files, part.files...)
		}
	}
	err = s.pin(ctx, files)
	ms.proxies = s.proxies
	return "(" + ms.rows(columns, parts) + ")", p, err
}

// keepOnly removes all files from the part that are not in keep.
func (p *filePart) keepOnly(keep map[string]bool) {
	var files []manifest.File
	var numbers []string
	for i, f := range p.files {
		if keep[f.Path] {
			files, numbers = append(files, f), append(numbers, strconv.Itoa(i))
		}
	}
	if len(files) < len(p.files) {
		p.files, p.numbers = files, numbers
	}
}
