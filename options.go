package kalam

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"time"

	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/server"
)

// Options configure a server. The zero value is a server with the default of every setting, except
// that an embedded server has no PostgreSQL listener unless server.postgres is set.
type Options struct {
	// ConfigFile is the path of a TOML file with settings. "kalam config" prints one that has every
	// setting with its default and meaning.
	ConfigFile string

	// Settings are values by the name of their setting, written as in an environment variable:
	// "server.data": "/var/lib/shop", "flush.interval": "30s". They replace those of ConfigFile.
	// The environment itself is not read.
	Settings map[string]string

	// Strategies are sharding strategies by name, in addition to the built-in ones. A table chooses
	// one with WITH (sharding = 'name'), and the setting sharding.default_strategy names the one of
	// all other tables. Every node of a cluster needs the same strategies.
	Strategies map[string]shard.Strategy

	// HTTPListener and KafkaListener are used instead of listeners at the addresses of the settings
	// server.http and server.kafka. The server closes them when it ends, and also if Start fails.
	HTTPListener, KafkaListener net.Listener

	// Logger takes what the server logs. By default that goes to standard error, as the settings
	// log.level and log.format say.
	Logger *slog.Logger

	// Now tells the time of what is written, of now() in defaults too, and when something is due.
	// The default is time.Now. On a single node it may jump any distance, unless Settings has
	// server.max_clock_jump. The nodes of a cluster use the time of their majority.
	Now func() time.Time

	// FileCommand is a command that turns a Parquet or Arrow file into NDJSON: it gets the file as
	// standard input and the format, parquet or arrow, as its last argument. {"kalam", "read-file"}
	// is such a command. Without one the server refuses rows in these formats. They are read in a
	// process of their own because a damaged file may take all of its memory. POST /v1/files/read,
	// which the console uses to import files, passes the format detect, and needs kalam read-file.
	FileCommand []string

	// Version is the program's version, which metrics and the status of a cluster show. The default
	// is "dev".
	Version string
}

// parts returns what the server is made of. The error joins everything that is wrong.
func (o *Options) parts() (server.Options, error) {
	c, err := config.Load(config.Sources{
		File: o.ConfigFile, Flags: o.settings(), Defaults: map[string]any{"server.postgres": ""}, Memory: config.AvailableMemory(),
	})
	strategies, refused := o.registry(c.Sharding)
	if err := errors.Join(err, refused); err != nil {
		return server.Options{}, fmt.Errorf("the configuration cannot be used:\n%w", err)
	}
	parts := server.Options{
		Config: c, Strategies: strategies, Clock: clock.System{}, Logger: o.Logger, Version: o.Version, HTTP: o.HTTPListener, Kafka: o.KafkaListener,
		FileCommand: o.FileCommand,
	}
	if o.Now != nil {
		parts.Clock = hostClock{o.Now}
	}
	if o.Logger == nil {
		parts.Logger = c.Log.Logger(os.Stderr)
	}
	if o.Version == "" {
		parts.Version = "dev"
	}
	return parts, nil
}

// settings returns Settings with the addresses of the listeners that the program gives: they must
// not be reachable from other machines either, unless a setting allows that.
func (o *Options) settings() map[string]any {
	values := make(map[string]any)
	if o.Now != nil {
		values["server.max_clock_jump"] = "0"
	}
	for name, value := range o.Settings {
		values[name] = value
	}
	for name, l := range map[string]net.Listener{"server.http": o.HTTPListener, "server.kafka": o.KafkaListener} {
		if l == nil {
			continue
		}
		if address, ok := l.Addr().(*net.TCPAddr); ok {
			values[name] = address.String()
		}
	}
	return values
}

// registry returns the built-in strategies and those of the program.
func (o *Options) registry(c config.Sharding) (*shard.Registry, error) {
	// a number beyond these bounds is refused with the other settings
	r, err := shard.NewRegistry(min(max(c.HashShards, 1), shard.MaxShards))
	if err != nil {
		return nil, err
	}
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(o.Strategies)) {
		faults = append(faults, r.Register(name, o.Strategies[name]))
	}
	if _, err := r.Strategy(c.DefaultStrategy); err != nil {
		faults = append(faults, fmt.Errorf("sharding.default_strategy: %w", err))
	}
	return r, errors.Join(faults...)
}

func (o *Options) closeListeners() {
	for _, l := range []net.Listener{o.HTTPListener, o.KafkaListener} {
		if l != nil {
			l.Close()
		}
	}
}

// hostClock is the clock of the program.
type hostClock struct{ now func() time.Time }

// Now implements clock.Clock.
func (c hostClock) Now() time.Time { return c.now() }
