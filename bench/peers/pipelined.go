package main

import (
	"context"

	"kalamlog.dev/kalam/link"
)

// pipelined is the same Kalam server, asked through a client whose workers share a WebSocket.
type pipelined struct{ kalam kalam }

func newPipelined(url string) (pipelined, error) {
	k, err := newKalam("Kalam, pipelined", url, link.Pipelined())
	return pipelined{k}, err
}

func (p pipelined) name() string { return p.kalam.name() }

func (pipelined) syncs() string { return "as Kalam" }

func (pipelined) stop() {}

func (p pipelined) create(ctx context.Context, table string, v *variant) error {
	return p.kalam.create(ctx, table, v)
}

func (p pipelined) insert(ctx context.Context, worker int, table string, v *variant, row []any) error {
	return p.kalam.insert(ctx, worker, table, v, row)
}

func (p pipelined) read(ctx context.Context, worker int, table string, key any) error {
	return p.kalam.read(ctx, worker, table, key)
}

func (p pipelined) subscribe(ctx context.Context, table string, got func([]byte)) error {
	return p.kalam.subscribe(ctx, table, got)
}
