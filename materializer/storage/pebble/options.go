package pebble

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"

	pebbledb "github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Options configures Open. The zero value of a field means its default.
type Options struct {
	Dir           string       // required; created if it does not exist
	FS            vfs.FS       // default the file system of the operating system
	BeforeDurable func() error // the hook that storage.Backend describes, default none
	Logger        *slog.Logger // default discards all messages

	// MinFreeBytes is how much of the disk is to stay free. Compactions need space until they end, so
	// they wait while less than half of this is left. The default is 0.
	MinFreeBytes int64

	// CacheBytes is the size of the caches of uncompressed blocks and, from 192 MiB on, of rows.
	// The former also uses the memory that memtables leave free. The default is 16 MiB.
	CacheBytes int64

	// MemtableBytes is the size of a memtable, which holds writes in memory until they go to a
	// file. The first memtables are smaller, from 256 KiB. The default is 16 MiB.
	MemtableBytes int

	// OpenFiles is how many table files stay open. Pebble keeps at least 64. The default and the
	// maximum are 1,000.
	OpenFiles int
}

func (o *Options) setDefaults() error {
	if o.Dir == "" {
		return errors.New("pebble: Options.Dir is empty")
	}
	if o.CacheBytes < 0 || o.MemtableBytes < 0 || o.MinFreeBytes < 0 {
		return errors.New("pebble: Options.CacheBytes, MemtableBytes and MinFreeBytes must not be negative")
	}
	o.FS = cmp.Or(o.FS, vfs.Default)
	if o.BeforeDurable == nil {
		o.BeforeDurable = func() error { return nil }
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.CacheBytes = cmp.Or(o.CacheBytes, 16<<20)
	o.MemtableBytes = cmp.Or(o.MemtableBytes, 16<<20)
	return nil
}

// cramped reports whether the disk lacks space for compactions.
func (o *Options) cramped() bool {
	usage, err := o.FS.GetDiskUsage(o.Dir)
	return err == nil && usage.AvailBytes < uint64(o.MinFreeBytes/2)
}

// baseLevelBytes is the target size of the level into which L0 is compacted.
const baseLevelBytes = 64 << 20

// storeOptions returns Pebble's options. FormatNewest is necessary because older table formats have
// no checksum for the footer.
func (b *Backend) storeOptions(o Options, compactions *scheduler) *pebbledb.Options {
	fs := &hookedFS{FS: o.FS, hook: b.beforeDurable}
	po := &pebbledb.Options{
		FS:                 fs,
		FormatMajorVersion: pebbledb.FormatNewest,
		DisableWAL:         true,
		MaxOpenFiles:       min(o.OpenFiles, 1000),
		// Pebble takes the memory of the memtables from the cache.
		CacheSize:                   o.CacheBytes + 2*int64(o.MemtableBytes),
		MemTableSize:                uint64(o.MemtableBytes),
		MemTableStopWritesThreshold: 4,
		L0CompactionThreshold:       16,
		L0StopWritesThreshold:       64,
		MaxManifestFileSize:         manifestBytes,
		LBaseMaxBytes:               baseLevelBytes,
		CompactionConcurrencyRange:  func() (lower, upper int) { return 1, 2 },
		Logger:                      logger{o.Logger},
		EventListener:               b.listener(fs, compactions),
	}
	po.Experimental.CompactionScheduler = compactions
	po.Experimental.SpanPolicyFunc = b.busy.span
	po.TargetFileSizes[0] = 8 << 20
	for i := range po.Levels {
		po.Levels[i].BlockSize = 8 << 10
		po.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	return po
}

// listener tells of flushes, and makes all later writes fail after certain errors in Pebble's
// background work: damaged files and failed flushes. A compaction that fails, for example because
// the disk is full, is not one of them, as Pebble tries it again. Pebble reports a failed flush to
// FlushEnd and then to BackgroundError, from the same goroutine, and a flush without any data only
// to FlushEnd.
func (b *Backend) listener(fs *hookedFS, compactions *scheduler) *pebbledb.EventListener {
	var flush error
	return &pebbledb.EventListener{
		FlushBegin: func(pebbledb.FlushInfo) {
			fs.flushBegins()
			b.busy.flushBegins()
		},
		FlushEnd: func(i pebbledb.FlushInfo) {
			if flush = i.Err; len(i.Output) > 0 {
				compactions.flushed()
			}
		},
		CompactionBegin: b.idle.compactionBegins,
		BackgroundError: func(err error) {
			b.logger.Error("state store: background work failed", "error", err)
			if pebbledb.IsCorruptionError(err) || flush != nil && errors.Is(err, flush) {
				b.fail(err)
			}
		},
		DataCorruption: func(i pebbledb.DataCorruptionInfo) {
			b.logger.Error("state store: damaged file", "path", i.Path, "error", i.Details)
			b.fail(fmt.Errorf("damaged file %s: %w", i.Path, i.Details))
		},
	}
}

// logger passes Pebble's messages to a slog.Logger. Pebble calls Fatalf when it cannot continue,
// for example if it could not sync a MANIFEST, and expects that Fatalf does not return.
type logger struct{ to *slog.Logger }

func (l logger) Infof(format string, args ...any) {
	l.to.Debug("state store", "message", fmt.Sprintf(format, args...))
}

func (l logger) Errorf(format string, args ...any) {
	l.to.Error("state store", "message", fmt.Sprintf(format, args...))
}

func (l logger) Fatalf(format string, args ...any) { panic("pebble: " + fmt.Sprintf(format, args...)) }
