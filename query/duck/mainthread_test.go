package duck

import (
	"context"
	"errors"
	"os"
	"testing"

	capi "github.com/duckdb/duckdb-go-bindings"
)

// Variables are initialized on the main thread.
var errOfMainThread = allocateUnbound()

// allocateUnbound calls DuckDB without bindThread, and builds a value that the database's own threads
// may not.
func allocateUnbound() error {
	dir, err := os.MkdirTemp("", "duck")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	db, err := Open(Options{DataDir: dir, MemoryLimit: "64MiB"})
	if err != nil {
		return err
	}
	defer db.Close()
	c, err := db.Conn(context.Background())
	if err != nil {
		return err
	}
	defer db.Release(c)
	var result capi.Result
	defer capi.DestroyResult(&result)
	if capi.Query(c.conn, "SELECT length(repeat('x', 100)); SELECT length(printf('%35000000d', 1))", &result) == capi.StateError {
		return errors.New(capi.ResultError(&result))
	}
	return nil
}

func TestMainThreadKeepsNoBounds(t *testing.T) {
	if errOfMainThread != nil {
		t.Error(errOfMainThread)
	}
}
