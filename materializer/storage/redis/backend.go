package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/writeback"
)

// Open opens the store under o.Prefix, or creates one. It returns an error if the server cannot be
// reached, does not make writes durable, has the state of another node under the prefix, or has
// lost writes that an earlier Sync made durable. If another process has the store open, from the
// same data directory or a copy of it, all later writes of that process fail.
func Open(o Options) (storage.Backend, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("make state directory: %w", err)
	}
	b, err := openBase(o)
	if err != nil {
		return nil, fmt.Errorf("open state store in redis: %w", err)
	}
	backend, err := writeback.Open(writeback.Options{
		Base: b, Dir: o.Dir, BeforeDurable: o.BeforeDurable, Logger: o.Logger,
		BufferBytes: o.BufferBytes, BufferKeys: o.BufferKeys, UndoBytes: o.UndoBytes,
	})
	if err != nil {
		return nil, fmt.Errorf("open state store in redis, prefix %s: %w", o.Prefix, err)
	}
	return backend, nil
}

func openBase(o Options) (*base, error) {
	c, err := goredis.ParseURL(o.URL)
	if err != nil {
		// The cause is left out because it may contain a password.
		return nil, errors.New("the address is none: want redis://host:port/db, rediss://host:port/db or unix:///path")
	}
	c.ReadTimeout, c.WriteTimeout = o.Timeout, o.Timeout
	c.ContextTimeoutEnabled = true
	c.DialerRetries = 1
	c.MaxRetries = -1 // the client must not repeat a write whose answer was lost
	c.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	b := &base{client: goredis.NewClient(c), prefix: o.Prefix, timeout: o.Timeout}
	if err := b.start(o); err != nil {
		return nil, errors.Join(fmt.Errorf("server %s: %w", c.Addr, err), b.client.Close())
	}
	return b, nil
}

func (b *base) start(o Options) error {
	ctx, cancel := context.WithTimeout(context.Background(), o.StartTimeout)
	defer cancel()
	if err := awaitLoaded(ctx, b.client); err != nil {
		return err
	}
	s, err := readSettings(ctx, b.client)
	if err != nil {
		return err
	}
	if _, err := s.durability(); err != nil {
		return err
	}
	return b.claim(ctx, o.Dir)
}

// LogTo sends the messages of the Redis client library to logger. This applies to all clients of
// the process.
func LogTo(logger *slog.Logger) { goredis.SetLogger(clientLogger{logger}) }

type clientLogger struct{ to *slog.Logger }

func (l clientLogger) Printf(ctx context.Context, format string, args ...any) {
	l.to.DebugContext(ctx, "redis client", "message", fmt.Sprintf(format, args...))
}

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
