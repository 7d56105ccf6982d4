package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// centrifugo is not a tool of the peers' module, because its client needs another version of their
// common protocol package.
const centrifugo = "github.com/centrifugal/centrifugo/v6@v6.9.1"

// tokenStreams builds and runs the client of the peers, which starts each server in turn.
func (b *bench) tokenStreams(ctx context.Context) error {
	tools, err := filepath.Abs(peersTools)
	if err != nil {
		return err
	}
	fmt.Fprintln(b.out, "  building the peers")
	if err := command(ctx, peersModule, "go", "build", "-o", tools+"/", ".", "github.com/nats-io/nats-server/v2"); err != nil {
		return err
	}
	if b.works == "" || slices.Contains(strings.Split(b.works, ","), "centrifugo") {
		if err := command(ctx, "", "env", "GOBIN="+tools, "go", "install", centrifugo); err != nil {
			return err
		}
	}
	cmd := exec.CommandContext(ctx, filepath.Join(tools, "peers"), "-tokens", b.binary, "-tools", tools, "-dir", b.dir,
		"-rows", strconv.Itoa(b.rows), "-each", b.each.String(), "-only", b.works)
	cmd.Stderr = b.out
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // it ends the servers
	return cmd.Run()
}
