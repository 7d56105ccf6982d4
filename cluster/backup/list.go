package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
)

// Listed is a backup that List has found.
type Listed struct {
	Name  string
	State string      // complete, stale, unfinished, removing, damaged or unsupported
	About wire.Backup // zero unless the backup is complete or stale
}

const stateUnfinished = "unfinished"

// List returns the backups in a directory or under an s3:// prefix, oldest first. It reads only their
// descriptions.
func List(ctx context.Context, location string, m *Progress) (all []Listed, err error) {
	if InBucket(location) {
		all, err = listBucket(ctx, location, m)
		parent, name := path.Split(strings.TrimSuffix(location, "/"))
		if len(all) == 0 && err == nil && parent != "s3://" { // the location may be a backup itself
			siblings, _ := listBucket(ctx, parent, m) // the credentials need not cover the parent
			all = slices.DeleteFunc(siblings, func(b Listed) bool { return b.Name != name })
		}
	} else {
		all, err = listDirectory(location)
	}
	slices.SortFunc(all, func(a, b Listed) int {
		return cmp.Or(cmp.Compare(a.About.Created, b.About.Created), cmp.Compare(a.Name, b.Name))
	})
	return all, err
}

// listDirectory includes dir itself, as ".", if it is a backup.
func listDirectory(dir string) (all []Listed, _ error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list backups: %w", err)
	}
	names := []string{"."}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	for _, name := range names {
		if _, err := os.Stat(filepath.Join(dir, name, descriptionFile)); err == nil {
			b, err := readDescription(filepath.Join(dir, name))
			state, err := stateOf(b, err)
			if err != nil {
				return nil, err
			}
			all = append(all, Listed{Name: name, State: state, About: b})
		} else if _, err := os.Stat(filepath.Join(dir, name, journalFile)); err == nil {
			all = append(all, Listed{Name: name, State: stateUnfinished})
		}
	}
	return all, nil
}

func listBucket(ctx context.Context, prefix string, m *Progress) (all []Listed, _ error) {
	r, err := openRepository(strings.TrimSuffix(prefix, "/")+"/any", m)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	finished, err := r.names(ctx, finishedFolder)
	if err != nil {
		return nil, err
	}
	for name := range finished {
		b, err := r.describe(ctx, name)
		state, err := stateOf(b, err)
		if err != nil {
			return nil, err
		}
		all = append(all, Listed{Name: name, State: state, About: b})
	}
	for folder, state := range map[string]string{writingFolder: stateUnfinished, removingFolder: "removing"} {
		marked, err := r.names(ctx, folder)
		if err != nil {
			return nil, err
		}
		for name := range marked {
			if !finished[name] {
				all = append(all, Listed{Name: name, State: state})
			}
		}
	}
	return all, nil
}

// stateOf classifies the result of reading a description.
func stateOf(b wire.Backup, err error) (string, error) {
	switch {
	case errors.As(err, new(*DamagedError)):
		return "damaged", nil
	case errors.As(err, new(*feature.TooNewError)):
		return "unsupported", nil
	case b.Stale:
		return "stale", nil
	}
	return "complete", err
}
