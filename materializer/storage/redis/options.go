package redis

import (
	"cmp"
	"errors"
	"log/slog"
	"regexp"
	"time"
)

// Options configures Open. URL, Prefix and Dir are required. The zero value of any other field
// means its default.
type Options struct {
	// URL is the address of the server: redis://[user:password@]host:port/db, rediss:// for TLS, or
	// unix:///path?db=0.
	URL string

	// Prefix is the beginning of every key: 1 to 64 bytes of [a-zA-Z0-9/_.-].
	Prefix string

	// Dir is a directory for the files that tie the store to this node. It is created if it does
	// not exist.
	Dir string

	BeforeDurable func() error // the hook that storage.Backend describes, default none
	Logger        *slog.Logger // default discards all messages

	// Writes are collected in memory and go to the server as soon as they reach one of these
	// limits.
	BufferBytes int // default 16 MiB
	BufferKeys  int // default 16,384

	// UndoBytes is the memory for replaced values that snapshots and scans may still read. The
	// default is 128 MiB.
	UndoBytes int

	Timeout      time.Duration // longest wait for an answer of the server, default 30 s
	StartTimeout time.Duration // longest wait for the server to load its data, default 60 s
}

var prefixPattern = regexp.MustCompile(`^[a-zA-Z0-9/_.-]{1,64}$`)

func (o *Options) setDefaults() error {
	if o.URL == "" || o.Dir == "" {
		return errors.New("redis: Options.URL and Dir are required")
	}
	if !prefixPattern.MatchString(o.Prefix) {
		return errors.New("redis: Options.Prefix must be 1 to 64 bytes of [a-zA-Z0-9/_.-]")
	}
	o.Timeout = cmp.Or(o.Timeout, 30*time.Second)
	o.StartTimeout = cmp.Or(o.StartTimeout, time.Minute)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return nil
}
