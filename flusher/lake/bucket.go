package lake

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// File is a file of a table's metadata, with its name below the table's location.
type File struct {
	Name    string
	Content []byte
}

// ErrElsewhere reports that some data files of a table have not been moved to its storage yet.
var ErrElsewhere = errors.New("lake: some data files are not in the table's storage")

// InStorage is like Load, but describes the table for readers that access the storage of its data files
// directly. It returns the name of the current snapshot. Unless that equals known, it also returns the
// snapshot's files, each after those to which it refers.
func (p *Publisher) InStorage(ctx context.Context, t *catalog.Table, def *catalog.Storage, known string) (name string, files []File, _ error) {
	release, err := p.takeTurn(ctx, t.ID)
	if err != nil {
		return "", nil, err
	}
	defer release()
	snapshots, err := p.update(ctx, t)
	if err != nil {
		return "", nil, err
	}
	l, current := layout{storage: def.String(), place: manifest.PlaceIn(def, p.options.Cluster)}, unflushed(t)
	if len(snapshots) > 0 {
		snapshots = snapshots[len(snapshots)-1:]
		current = snapshots[0]
	}
	if name = l.uri(t.ID, metadataPrefix(current)); name == known {
		return name, nil, nil
	}
	if slices.ContainsFunc(current.Files, func(f manifest.SnapshotFile) bool {
		return !strings.HasPrefix(string(manifest.PlaceOf(f.Path)), def.ID+"-")
	}) {
		return "", nil, ErrElsewhere
	}
	if len(snapshots) > 0 {
		derived, err := p.renderLocked(ctx, l, t, current)
		if err != nil {
			return "", nil, err
		}
		for _, suffix := range slices.Sorted(maps.Keys(derived)) {
			files = append(files, File{metadataPrefix(current) + suffix, derived[suffix]})
		}
	}
	metadata, err := json.Marshal(newMetadata(l, t, snapshots))
	return name, append(files,
		File{fmt.Sprintf("metadata/v%d%s", current.ID, metadataSuffix), metadata},
		File{manifest.VersionHint, strconv.AppendInt(nil, current.ID, 10)},
	), err
}
