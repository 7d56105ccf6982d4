package server

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/system/descriptors"
	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/bbolt"
	"kalamlog.dev/kalam/materializer/storage/pebble"
	"kalamlog.dev/kalam/materializer/storage/redis"
	"kalamlog.dev/kalam/materializer/storage/synccount"
)

// stateFolder is the subdirectory of the data directory that holds the current rows. With the Redis
// backend, it contains only the files that associate it with its keys in Redis.
const stateFolder = "state"

// backendName is the file in stateFolder that records the name of the backend. Old data directories
// lack it and always use Pebble.
const backendName = "BACKEND"

// leastCache is the minimum share of storage.cache for each Raft group, in bytes.
const leastCache = 8 << 20

// stateOptions returns the options for opening the state of a replica. Each Raft group has its own
// store.
func stateOptions(settings config.Config, replica log.ReplicaID, initial, groups int, logger *slog.Logger) materializer.Options {
	o := materializer.Options{Backend: openState(settings, replica, 1, groups, logger), Logger: logger.With("part", "materializer")}
	o.Initial = initial
	o.Added = func(group log.GroupID, groups int) materializer.Opener {
		return openState(settings, replica, group, groups, logger)
	}
	entries, _ := settings.Storage.BudgetEntries() // the settings have been validated
	o.ExpressionSteps, o.BudgetFrom = int64(settings.Limits.ExpressionSteps), make(map[log.GroupID]log.Index)
	for group, index := range entries {
		o.BudgetFrom[log.GroupID(group)] = log.Index(index)
	}
	for group := 2; group <= groups; group++ {
		o.Others = append(o.Others, openState(settings, replica, log.GroupID(group), groups, logger))
	}
	return o
}

// openState returns a function that opens the configured backend for one Raft group of a replica.
// Redis keys contain the replica ID, so a replaced node leaves its old keys in Redis.
func openState(settings config.Config, replica log.ReplicaID, group log.GroupID, groups int, logger *slog.Logger) materializer.Opener {
	dir, logger := filepath.Join(datadir.GroupDir(vfs.Default, settings.Server.Data, group), stateFolder), logger.With("part", "state")
	prefix := fmt.Sprintf("%s/%d", settings.Storage.RedisPrefix, replica)
	if group > 1 {
		prefix += fmt.Sprintf("/%d", group)
	}
	return func(beforeDurable func() error) (storage.Backend, error) {
		backend := settings.Storage.Backend
		if err := adoptBackend(dir, backend); err != nil {
			return nil, err
		}
		switch backend {
		case config.BackendBbolt:
			return bbolt.Open(bbolt.Options{Dir: dir, BeforeDurable: beforeDurable, Logger: logger, UndoBytes: int(settings.Storage.UndoBytes)})
		case config.BackendRedis:
			redis.LogTo(logger)
			return redis.Open(redis.Options{
				URL:           settings.Storage.Redis,
				Prefix:        prefix,
				Dir:           dir,
				BeforeDurable: beforeDurable,
				Logger:        logger,
				UndoBytes:     int(settings.Storage.UndoBytes),
			})
		case config.BackendPebble:
			return pebble.Open(pebble.Options{
				Dir:           dir,
				CacheBytes:    int64(max(settings.Storage.Cache/size.Bytes(groups), min(settings.Storage.Cache, leastCache))),
				MemtableBytes: int(settings.Limits.Share(64*groups, 16<<20)),
				MinFreeBytes:  int64(settings.Limits.MinFree),
				OpenFiles:     descriptors.OfProcess().State() / groups,
				BeforeDurable: beforeDurable,
				Logger:        logger,
			})
		}
		return nil, fmt.Errorf("no storage backend is called %q", backend)
	}
}

// adoptBackend creates dir and records that backend holds its state. It returns an error if another
// backend holds the state. The new backend would start empty, and rows whose changes are no longer
// in the log would be missing.
func adoptBackend(dir, backend string) error {
	if err := durable.MkdirAll(vfs.Default, dir, 0o700); err != nil {
		return fmt.Errorf("make state directory: %w", err)
	}
	is, err := backendOf(dir)
	if err != nil {
		return err
	}
	if is == "" {
		if err := synccount.WriteFile(vfs.Default, dir, backendName, []byte(backend+"\n")); err != nil {
			return fmt.Errorf("note the backend in %s: %w", dir, err)
		}
		return nil
	}
	if is != backend {
		return fmt.Errorf("the state in %s was made with storage.backend = %q, not %q: set it back; "+
			"to change the backend, start a new node and let it take the data over", dir, is, backend)
	}
	return nil
}

// backendOf returns the name of the backend that holds the state in dir, or "" if there is no state
// yet.
func backendOf(dir string) (string, error) {
	raw, err := os.ReadFile(filepath.Join(dir, backendName))
	if err == nil {
		return strings.TrimSpace(string(raw)), nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read which backend holds the state: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", fmt.Errorf("read state directory: %w", err)
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".tmp") {
			return config.BackendPebble, nil
		}
	}
	return "", nil
}
