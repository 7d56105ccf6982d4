package link

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestPipelined writes and reads on a shared WebSocket as without one.
func TestPipelined(t *testing.T) {
	furthermore = []Option{Pipelined()}
	defer func() { furthermore = nil }()
	for name, test := range map[string]func(*testing.T){
		"writes": TestWrites, "encoded rows": TestEncodedRows, "values": TestDatesAndSpecialFloats,
		"read": TestRead, "read keys": TestReadKeys, "read version": TestReadVersion,
	} {
		t.Run(name, test)
	}
}

// TestPipelinedCrash has many goroutines write while the server is killed and started again: each row is
// there once.
func TestPipelinedCrash(t *testing.T) {
	suite.Long(t)
	s := newServer(t)
	c := newClient(t, s.url, Pipelined(), OnRetry(func(error) {}))
	table := newTable(t, c, "(id BIGINT PRIMARY KEY, n INTEGER)")
	const writers = 32
	var last atomic.Int64
	var writing sync.WaitGroup
	stop := make(chan struct{})
	for range writers {
		writing.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				id := last.Add(1)
				if _, err := c.Table(table).Insert(within(t), map[string]int64{"id": id, "n": 1}); err != nil {
					t.Errorf("row %d: %v", id, err)
					return
				}
				var row struct{ N int }
				if found, err := c.Table(table).Read(within(t), id, &row); !found || err != nil || row.N != 1 {
					t.Errorf("row %d is not there: %v", id, err)
				}
			}
		})
	}
	for range 2 {
		for before := last.Load(); last.Load() < before+200 && !t.Failed(); {
			time.Sleep(time.Millisecond)
		}
		s.kill()
		s.start()
	}
	close(stop)
	writing.Wait()
	if n, err := Collect(Each[int64](c.Query(within(t), "SELECT count(*) FROM "+table))); err != nil || n[0] != last.Load() {
		t.Errorf("%v rows of %d, %v", n, last.Load(), err)
	}
}
