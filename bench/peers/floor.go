package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
)

// floor is the smallest server that does the same work as Kalam for the same client, see
// floorServer. What Kalam needs more is what could be gained at the most.
type floor struct {
	server *child
	client kalam
}

// startFloor starts this program as the server.
func startFloor(ctx context.Context, dir string) (*floor, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	port, err := freePort(ctx)
	if err != nil {
		return nil, err
	}
	address := fmt.Sprintf("127.0.0.1:%d", port)
	client, err := newKalam("floor", "http://"+address)
	if err != nil {
		return nil, err
	}
	f := &floor{client: client}
	log := new(bytes.Buffer)
	if f.server, err = start(log, nil, program, floorCommand, address, filepath.Join(dir, "floor")); err != nil {
		return nil, err
	}
	err = until(ctx, "connect to the floor", func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err == nil {
			err = conn.Close()
		}
		return err
	})
	if err != nil {
		f.stop()
		return nil, fmt.Errorf("%w\n%s", err, log)
	}
	return f, nil
}

func (f *floor) name() string { return f.client.name() }

func (*floor) syncs() string {
	return "the rows, before each acknowledgement (it is the smallest server in Go that does the same over HTTP)"
}

func (f *floor) stop() { f.server.end(syscall.SIGTERM) }

func (f *floor) create(ctx context.Context, table string, v *variant) error {
	return f.client.create(ctx, table, v)
}

func (f *floor) insert(ctx context.Context, worker int, table string, v *variant, row []any) error {
	return f.client.insert(ctx, worker, table, v, row)
}

func (f *floor) read(ctx context.Context, worker int, table string, key any) error {
	return f.client.read(ctx, worker, table, key)
}

func (*floor) encode(dst []byte, v *variant, row []any) []byte {
	return append(v.appendJSON(dst, row), '\n')
}

func (f *floor) load(ctx context.Context, _ int, table string, rows []byte) error {
	return f.client.send(ctx, table, rows)
}

func (f *floor) subscribe(ctx context.Context, table string, got func([]byte)) error {
	return f.client.subscribe(ctx, table, got)
}
