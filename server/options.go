package server

import (
	"fmt"
	"log/slog"
	"net"
	"path/filepath"

	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
)

// Options configures a server. All fields except HTTP and Kafka are required.
type Options struct {
	Config     config.Config // valid, as config.Load returns it
	Strategies *shard.Registry
	Clock      clock.Clock
	Logger     *slog.Logger
	Version    string // program version, reported in metrics, in backups and to other nodes

	// HTTP and Kafka are listeners to use instead of the addresses in Config. The server closes
	// them, even if Start fails.
	HTTP, Kafka net.Listener

	// FileCommand is the command that reads Parquet and Arrow files for the server. See FileProgram
	// in package api/http.
	FileCommand []string
}

// withAbsoluteData returns c with the data directory as an absolute path. The query engine requires
// an absolute path, and messages display it.
func withAbsoluteData(c config.Config) (config.Config, error) {
	abs, err := filepath.Abs(c.Server.Data)
	if err != nil {
		return c, fmt.Errorf("find data directory: %w", err)
	}
	c.Server.Data = abs
	return c, nil
}
